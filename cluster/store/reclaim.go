package store

import (
	"context"
	"errors"
	"math"
	"time"

	"quorumta/cluster/store/raftlog"
	"quorumta/internal/timeutil"
)

const (
	// reclaimTick is how often the reclaimer checks whether a pass is due.
	reclaimTick = 250 * time.Millisecond

	// An erase pass runs every idleEraseInterval, every busyEraseInterval on a busy node, and every
	// lowSpaceEraseInterval while the disk is low. The first one follows the start after lowSpaceEraseInterval.
	idleEraseInterval     = 10 * time.Second
	busyEraseInterval     = 45 * time.Second
	lowSpaceEraseInterval = 2 * time.Second
	// erasePauseFactor is the ratio of the pause after an erase pass to its duration. It stretches
	// idleEraseInterval up to busyEraseInterval if passes are expensive.
	erasePauseFactor = 20

	// A node is busy if its logs have grown by busyBytes within busyWindow.
	busyBytes  = 2 << 20
	busyWindow = 2 * time.Second

	// moveAge is the age at which live values are moved out of a bulk file. Younger values
	// belong to mail that is likely to leave soon, so a quiet node moves only idleMoveBytes
	// bytes of them per pass, and a busy node none.
	moveAge       = 40 * time.Second
	idleMoveBytes = 64 << 20
)

// ReclaimOptions configures Reclaim. Every field is required.
type ReclaimOptions struct {
	// CompactLogs deletes the log entries that no replica needs.
	CompactLogs func()
	// StepBytes is the growth of all logs together after which bulk files are collected,
	// however busy the node is.
	StepBytes int64
	// LowOnDisk reports whether free space is below the configured minimum.
	LowOnDisk func() bool
	// SlowDisk reports whether writes are stalled. Reclaiming pauses then, unless the disk is low.
	SlowDisk func() bool
}

// Reclaim frees the disk space of deleted data until ctx ends (PROTOCOL 9 and 10). It must
// not run twice at once. There are two kinds of passes, and both compact the logs first:
//
//   - A collect pass is triggered by growth and bounds disk usage at any message rate. It
//     removes bulk files, but leaves files that are about to be overwritten anyway.
//   - An erase pass is triggered by time and removes deleted content from every file. It
//     does nothing if nothing was written since the last complete pass.
func (s *Store) Reclaim(ctx context.Context, o ReclaimOptions) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // Pebble retries a failed flush forever, so nothing may wait for one
		select {
		case <-s.dead:
			cancel()
		case <-ctx.Done():
		}
	}()
	now := time.Now()
	r := reclaimer{
		store: s, o: o, pause: lowSpaceEraseInterval,
		erasedAt: now, atLastCollect: logGrowth{at: now}, atWindowStart: logGrowth{at: now},
	}
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(reclaimTick)) {
		err := r.runDuePass(ctx)
		if err != nil && ctx.Err() == nil && s.Err() == nil && !errors.Is(err, raftlog.ErrDropped) {
			s.o.Log.Warn("failed to reclaim disk space; the next pass will retry", "err", err)
		}
	}
}

// reclaimer schedules the passes. It is owned by the goroutine that runs Reclaim.
type reclaimer struct {
	store *Store
	o     ReclaimOptions

	erasedAt      time.Time     // end of the last erase pass
	pause         time.Duration // between that and the next one on a quiet node
	atLastCollect logGrowth     // start of the last collect pass
	atWindowStart logGrowth     // start of the current busyWindow
	busyAt        time.Time     // when the node was last found busy
}

// logGrowth is the number of bytes that had been appended to the logs at a given time.
type logGrowth struct {
	at    time.Time
	bytes int64
}

// runDuePass runs the pass that is due, if any.
func (r *reclaimer) runDuePass(ctx context.Context) error {
	now := logGrowth{time.Now(), r.store.appendedBytes()}
	r.atLastCollect.bytes = min(r.atLastCollect.bytes, now.bytes) // a dropped log leaves the sum
	idle := r.sampleIdle(now)
	low := r.o.LowOnDisk()
	waited := now.at.Sub(r.erasedAt)
	switch {
	case low && waited >= lowSpaceEraseInterval:
		return r.erase(ctx, movePolicy{allowanceBytes: math.MaxInt64, largeLogs: true})
	case r.o.SlowDisk():
		return nil
	case idle && waited >= r.pause:
		return r.erase(ctx, movePolicy{sealedBefore: now.at.Add(-moveAge), allowanceBytes: idleMoveBytes, largeLogs: true})
	case waited >= busyEraseInterval:
		return r.erase(ctx, movePolicy{sealedBefore: now.at.Add(-moveAge)})
	case now.bytes-r.atLastCollect.bytes >= r.o.StepBytes:
		previous := r.atLastCollect.at
		r.atLastCollect = now
		r.o.CompactLogs()
		return r.store.collectBulkFiles(ctx, movePolicy{sealedBefore: previous})
	}
	return nil
}

// sampleIdle records the growth of the logs and reports whether the node is not busy.
func (r *reclaimer) sampleIdle(now logGrowth) bool {
	busy := now.bytes-r.atWindowStart.bytes >= busyBytes
	if busy {
		r.busyAt = now.at
	}
	if busy || now.at.Sub(r.atWindowStart.at) >= busyWindow {
		r.atWindowStart = now
	}
	return now.at.Sub(r.busyAt) > busyWindow
}

// erase runs an erase pass and schedules the next one.
func (r *reclaimer) erase(ctx context.Context, p movePolicy) error {
	start := time.Now()
	blocked := r.store.erasure.blockedFor
	// Spare files go first: on a full disk, every other step needs space for its writes.
	err := r.store.db.Files.Seal()
	r.o.CompactLogs()
	err = errors.Join(err, r.store.erase(ctx, p))
	r.erasedAt = time.Now()
	work := r.erasedAt.Sub(start) - (r.store.erasure.blockedFor - blocked) // waiting costs nothing
	r.pause = min(max(idleEraseInterval, erasePauseFactor*work), busyEraseInterval)
	return err
}

// appendedBytes returns the bytes appended to all logs since the store was opened.
func (s *Store) appendedBytes() (total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.logs {
		total += l.AppendedBytes()
	}
	return total
}
