package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// Removing one deleted value from a blob file copies all others in it. A token bucket
	// limits this to rewriteRate bytes per second on average, after a burst of rewriteBurst.
	rewriteRate  = 4 << 20
	rewriteBurst = 256 << 20
	// rewriteSlack is added to the limit of a round, for files that are flushed during it.
	rewriteSlack = 64 << 20
	// rewriteWait is how long a pass waits for rewrites before it leaves them running.
	rewriteWait = 250 * time.Millisecond
)

// blobRewrites decides when a Pebble rewrites blob files that contain deleted values. During
// a round it rewrites all of them. While the budget does not allow a round, it only keeps
// deleted values below half of the total. Otherwise it rewrites nothing, because most files
// become empty without help.
type blobRewrites struct {
	written   atomic.Int64 // bytes of all rewrites
	roundEnd  atomic.Int64 // a round runs while written is below this
	throttled atomic.Bool  // deleted values are waiting for a round

	// The reclaimer owns the token bucket.
	spent   int64 // tokens missing from the bucket
	charged int64 // the part of written that spent includes
	updated time.Time
}

// garbageRatio returns Pebble's current TargetGarbageRatio.
func (b *blobRewrites) garbageRatio() float64 {
	switch {
	case b.inRound():
		return 0
	case b.throttled.Load():
		return 0.5
	}
	return 1
}

// inRound reports whether a round of rewrites is running.
func (b *blobRewrites) inRound() bool { return b.written.Load() < b.roundEnd.Load() }

// recordRewrite records a finished rewrite. One that freed nothing stops rewriting until the next
// pass, because Pebble would repeat it at once. That happens after a failure, and for a
// virtual table, whose share of a blob file Pebble only estimates.
func (b *blobRewrites) recordRewrite(i pebble.BlobFileRewriteInfo) {
	b.written.Add(max(int64(i.Output.Size), 64<<10)) // a tiny file still costs its syncs
	if i.Err != nil || i.Output.ValueSize >= i.Input.ValueSize {
		b.stop()
	}
}

// stop ends the round and disables rewriting until the next pass.
func (b *blobRewrites) stop() {
	b.roundEnd.Store(0)
	b.throttled.Store(false)
}

// begin starts a round of blob file rewrites, unless one is running or the budget is used up. A round ends after
// copying the blob files twice, because new deletions could prolong it forever.
func (b *blobRewrites) begin(db *pebble.DB) {
	limit := 2*int64(db.Metrics().BlobFiles.LiveSize) + rewriteSlack
	now := time.Now()
	written := b.written.Load()
	refill := int64(min(now.Sub(b.updated), 24*time.Hour).Seconds() * rewriteRate)
	// The debt shrinks with the files, so that a drained queue is erased promptly.
	b.spent = min(max(b.spent-refill, 0)+written-b.charged, limit)
	b.charged = written
	b.updated = now
	b.throttled.Store(true)
	if !b.inRound() && b.spent < rewriteBurst {
		b.roundEnd.Store(written + limit)
	}
}

// finish waits briefly for the round. If no blob file contains a deleted value, it ends the
// round and returns true.
func (b *blobRewrites) finish(ctx context.Context, db *pebble.DB) bool {
	for deadline := time.Now().Add(rewriteWait); ; time.Sleep(rewriteWait / 25) {
		if m := db.Metrics().BlobFiles; m.ReferencedValueSize >= m.ValueSize {
			b.stop()
			return true
		}
		if !b.inRound() || ctx.Err() != nil || time.Now().After(deadline) {
			return false
		}
	}
}
