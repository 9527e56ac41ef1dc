package store

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/statedb"
)

// ContentPrefix is the first byte of the state keys that hold message content. The values
// of these keys are erased from disk soon after their deletion; other rows are left to
// Pebble's own compactions.
const ContentPrefix = 'c'

// minEraseFreeBytes is the free space, in bytes, below which the Pebbles are left alone. Pebble
// cannot recover from a failure to switch to a new WAL.
const minEraseFreeBytes = 4 << 20

// erasure is the state of the erase passes.
type erasure struct {
	writes atomic.Uint64 // commits to either Pebble
	// writesAtLastPass is the value of writes at the start of the last complete pass, if complete is
	// set. The reclaimer owns both.
	writesAtLastPass uint64
	complete         bool
	// blockedFor is the total time that the reclaimer has waited for open views.
	blockedFor time.Duration

	// switching is set while the log's Pebble switches to a new WAL, and closed afterward.
	switching atomic.Pointer[chan struct{}]

	wals                 *filesystem.WALs
	logBlobs, stateBlobs blobRewrites
	overwritten          overwrittenRanges
}

// erase removes deleted log entries and deleted content from the bulk files, WALs, tables and
// blob files (PROTOCOL 10). What it cannot remove yet is left to the next call. Pending work
// is derived from the files, so it survives a restart.
func (s *Store) erase(ctx context.Context, p movePolicy) error {
	e := &s.erasure
	writes := e.writes.Load()
	if e.complete && e.writesAtLastPass == writes {
		return nil
	}
	e.complete = false
	if err := errors.Join(s.collectBulkFiles(ctx, p), s.Err()); err != nil || !s.hasSpaceToErase() {
		return err
	}
	shards, _, err := s.shards()
	if err != nil {
		return err
	}
	var content, compacted []pebble.KeyRange
	for _, shard := range shards {
		content = append(content, contentKeys(shard.id))
		compacted = append(compacted, shard.log.CompactedKeys())
	}
	// A compaction retains what an open view can see, so it would be wasted.
	stateClean := s.awaitReaders(ctx)
	if stateClean {
		if err := s.compactOverwritten(ctx); err != nil {
			return fmt.Errorf("cannot erase overwritten secrets: %w", err)
		}
		stateClean, err = s.purge(ctx, s.state, content, &e.stateBlobs, s.FlushState)
		if err != nil {
			return fmt.Errorf("cannot erase deleted content: %w", err)
		}
	}
	logClean, err := s.purge(ctx, s.log, compacted, &e.logBlobs, func() error { return e.wals.Erase(s.flushLog) })
	if err != nil {
		return fmt.Errorf("cannot erase deleted log entries: %w", err)
	}
	e.writesAtLastPass = writes
	e.complete = stateClean && logClean && s.db.Files.Empty()
	return nil
}

// awaitReaders reports whether all views that are open now are closed within readerWait.
func (s *Store) awaitReaders(ctx context.Context) bool {
	start := time.Now()
	defer func() { s.erasure.blockedFor += time.Since(start) }()
	return s.db.Readers.Wait(ctx, readerWait)
}

// hasSpaceToErase reports whether the disk can take the writes of an erase pass.
func (s *Store) hasSpaceToErase() bool {
	usage, err := s.o.FS.GetDiskUsage(s.o.Dir)
	return !s.IsWaitingForSpace() && (err != nil || usage.AvailBytes >= minEraseFreeBytes)
}

// flushLog switches the log's Pebble to a new WAL and flushes the earlier ones.
func (s *Store) flushLog() error {
	if err := s.Err(); err != nil {
		return err
	}
	switched := make(chan struct{})
	s.erasure.switching.Store(&switched)
	done, err := s.log.AsyncFlush()
	s.erasure.switching.Store(nil)
	close(switched)
	if err != nil {
		return s.fail(fmt.Errorf("cannot flush the Raft log to disk: %w", err))
	}
	select {
	case <-done:
	case <-s.dead:
	}
	return s.Err()
}

// awaitWAL waits until a switch to a new WAL is over. Writers would otherwise wait for the
// same time on a mutex inside Pebble, which stops the clock of tests in virtual time.
func (e *erasure) awaitWAL() {
	if switched := e.switching.Load(); switched != nil {
		<-*switched
	}
}

// purge removes the deleted values in the key ranges from a Pebble's files. It returns true
// if it found none. A deleted value stays in a table only as long as its tombstone exists,
// so a range is clean when none of its tables has a tombstone.
func (s *Store) purge(ctx context.Context, db *pebble.DB, ranges []pebble.KeyRange, blobs *blobRewrites, flush func() error) (clean bool, err error) {
	remains, err := virtualRanges(db)
	if err != nil {
		return false, err
	}
	ranges = slices.Concat(ranges, remains)
	for _, keys := range ranges {
		if err := s.touchBottomLevel(db, keys); err != nil {
			return false, err
		}
	}
	blobs.begin(db) // Pebble schedules rewrites after each flush and compaction
	if err := flush(); err != nil {
		return false, err
	}
	clean = true
	for _, keys := range ranges {
		levels, err := tablesWithTombstones(db, keys)
		if err != nil {
			return false, err
		}
		if len(slices.Concat(levels...)) == 0 {
			continue
		}
		clean = false
		if err := s.compact(ctx, db, keys); err != nil {
			return false, err
		}
	}
	return blobs.finish(ctx, db) && clean, nil
}

// touchBottomLevel deletes an unused key inside each bottom-level table that has tombstones.
// A manual compaction rewrites such a table only if a higher level overlaps it.
func (s *Store) touchBottomLevel(db *pebble.DB, keys pebble.KeyRange) error {
	levels, err := tablesWithTombstones(db, keys)
	if err != nil {
		return err
	}
	return s.touchTables(db, keys, levels[len(levels)-1])
}

// touchTables makes the next manual compaction rewrite each table. It writes a tombstone for a nonexistent key
// where the table overlaps keys.
func (s *Store) touchTables(db *pebble.DB, keys pebble.KeyRange, tables []pebble.SSTableInfo) error {
	for _, table := range tables {
		key := slices.MaxFunc([][]byte{keys.Start, table.Smallest.UserKey}, bytes.Compare)
		key = slices.Concat(key, make([]byte, 8), []byte(rand.Text())) // sorts before the next real key
		if err := s.runCommitStep("mark a database file for compaction", func() error { return db.Delete(key, pebble.NoSync) }); err != nil {
			return err
		}
	}
	return nil
}

// tablesWithTombstones returns, by level, the tables in the range that may hold deleted
// values. This includes virtual tables, and tables whose statistics are not loaded yet.
func tablesWithTombstones(db *pebble.DB, keys pebble.KeyRange) ([][]pebble.SSTableInfo, error) {
	levels, err := db.SSTables(pebble.WithKeyRangeFilter(keys.Start, keys.End))
	for i := range levels {
		levels[i] = slices.DeleteFunc(levels[i], func(t pebble.SSTableInfo) bool {
			return t.TableStats.NumEntries > 0 && t.TableStats.NumDeletions == 0 && !isRemnant(t)
		})
	}
	return levels, err
}

// virtualRanges returns the key ranges of the tables that isRemnant selects.
func virtualRanges(db *pebble.DB) (ranges []pebble.KeyRange, err error) {
	levels, err := db.SSTables()
	for _, t := range slices.Concat(levels...) {
		if isRemnant(t) {
			ranges = append(ranges, pebble.KeyRange{Start: t.Smallest.UserKey, End: t.Largest.UserKey})
		}
	}
	return ranges, err
}

// isRemnant reports whether the table is what Drop has left of a larger one, whose file still
// contains the dropped shard. A table with a single key has no inside to touch, and is left
// to Pebble.
func isRemnant(t pebble.SSTableInfo) bool {
	return t.Virtual && !bytes.Equal(t.Smallest.UserKey, t.Largest.UserKey)
}

// contentKeys returns the range of a shard's content in the state's Pebble.
func contentKeys(shard uint16) pebble.KeyRange {
	from, to := statedb.KeyBounds(shard, statedb.KindReplicated, []byte{ContentPrefix}, []byte{ContentPrefix + 1})
	return pebble.KeyRange{Start: from, End: to}
}

// splitAtContent is a pebble.SpanPolicyFunc that gives content its own tables and blob
// files, so that erasing it does not rewrite the history.
func splitAtContent(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	shard := statedb.ShardOf(start)
	switch own := contentKeys(shard); {
	case bytes.Compare(start, own.Start) < 0:
		end = own.Start
	case bytes.Compare(start, own.End) < 0:
		end = own.End
	case shard < math.MaxUint16:
		end = contentKeys(shard + 1).Start
	}
	return policy, end, nil
}
