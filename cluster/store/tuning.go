package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"quorumta/cluster/store/filesystem"
)

// How Options.MemoryBytes is spent, but for recentShare. One block cache serves both Pebbles, and
// they reserve their memtables in it: what the memtables do not use caches
// blocks, and the sum stays below its size. A memtable gets up to
// an eighth: the longer the state's is, the more mail comes and goes without being
// flushed. Three of each may be under way before writes wait, so that at most
// 3/4 are memtables.
const (
	share        = 8
	memtables    = 3
	minMemtable  = 256 << 10
	maxMemtable  = 64 << 20
	logMemtable  = 8 << 20 // at most
	separateFrom = 1024    // bytes of value that move it out of the tables

	// overlaps is how many overlapping flushes are read beside each other,
	// counted twice as Pebble does, before they are merged. Their tables hold
	// keys alone, so they are small and their filters answer most reads, while
	// each merge rewrites what lies below: at Pebble's usual 4 every flush of
	// the state was one, and they took a quarter of the node's time.
	overlaps = 20
	// dense is the share of a table's blocks that must be full of tombstones for
	// it to be merged at once. Every flush of a busy state passes Pebble's 0.1,
	// since mail comes and goes within it: each then rewrote what lay below, a
	// tenth of the node's time. What drains a backlog passes this.
	dense = 0.5
	// stateTable is the size of the state's youngest tables, in bytes; the next
	// level's are twice as large, and so on. A flush is cut where a table would
	// span ten times its size of what lies below. New mail has a few narrow
	// places in the key space, one for each kind of row: tables that reach from
	// one to the next have each merge rewrite what is queued between them. At
	// Pebble's 2 MB that took a quarter of a node's time beside a million messages.
	stateTable = 512 << 10
	// logTable is the size of the log's youngest tables, in bytes, with what they
	// refer to: one for each flush. Each takes a file for its keys and one for its
	// values, and to make a file takes a millisecond of ext4 where many were deleted
	// just now: at Pebble's 2 MB a fifth of all files that large messages made.
	logTable = maxMemtable
	// maxManifest is the size at which a MANIFEST is rotated. Every erase pass adds to it.
	maxManifest = 4 << 20
)

// common are the options that both Pebbles have; what is "log" or "state".
func (s *Store) common(what string, blobs *blobRewrites) *pebble.Options {
	failed := func(err error) { s.failBackground(what, err) }
	o := &pebble.Options{
		FS:                          filesystem.ReportBlobs(s.o.FS, failed),
		Cache:                       s.cache,
		FormatMajorVersion:          formatAt(s.o.Level()),
		MemTableSize:                uneven(min(max(s.o.MemoryBytes/share, minMemtable), maxMemtable)),
		MemTableStopWritesThreshold: memtables,
		L0CompactionThreshold:       overlaps,
		L0StopWritesThreshold:       64,
		FlushDelayDeleteRange:       10 * time.Second,
		MaxManifestFileSize:         maxManifest,
		MaxOpenFiles:                filesystem.KeptOpen(),
		CompactionConcurrencyRange:  func() (int, int) { return 1, max(1, runtime.GOMAXPROCS(0)) },
		Logger:                      pebbleLog{store: s, what: what},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				if errors.Is(err, syscall.ENOSPC) { // Pebble tries again, and the disk's alarm tells
					s.o.Log.Debug("not enough disk space to write a table; retrying", "store", what, "err", err)
					return
				}
				failed(err)
			},
			BlobFileRewriteEnd: blobs.count,
			// Whoever came upon it gets an error too, and decides.
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				s.o.Log.Error("a file is damaged", "store", what, "path", i.Path)
			},
			WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
				s.stalls.Add(1)
				s.o.Log.Warn("writes are stalled until the disk catches up", "store", what, "reason", i.Reason)
			},
		},
	}
	o.Experimental.TombstoneDenseCompactionThreshold = dense
	// Entries and content are written once and deleted soon: kept beside the
	// tables they are not rewritten by compactions.
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled:               true,
			MinimumSize:           separateFrom,
			MaxBlobReferenceDepth: 500,
			TargetGarbageRatio:    blobs.garbageRatio(),
		}
	}
	return o
}

// uneven is a memtable's size, between 3/5 of the most it may be and that. Replicas
// take in the same, and with memtables of one size all of them flush at the same moment:
// then there is no majority that is free to answer.
func uneven(most int64) uint64 { return uint64(most - rand.Int64N(most*2/5)) }

// logOptions are those of the Pebble of logs, votes and terms.
func (s *Store) logOptions() *pebble.Options {
	o := s.common("log", &s.erasure.logBlobs)
	// What it writes is read again by chance only.
	o.FS = filesystem.WriteAhead(filesystem.TimeSyncs(filesystem.ForgetBlobs(o.FS), s.o.Synced))
	// An entry is written to a table whatever the size, since the log is cut long after.
	// Small memtables are soon used again, and memory that the machine has not given yet
	// costs a writer milliseconds.
	o.MemTableSize = min(o.MemTableSize, uneven(logMemtable))
	o.TargetFileSizes[0] = logTable
	return o
}

// stateOptions are those of the Pebble of states: no WAL, and filters, since most reads
// of a fold ask for a key that may not be there.
func (s *Store) stateOptions() *pebble.Options {
	o := s.common("state", &s.erasure.stateBlobs)
	o.DisableWAL = true
	o.Experimental.SpanPolicyFunc = splitAtContent
	o.TargetFileSizes[0] = stateTable
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return o
}

// pebbleLog hands Pebble's log to ours. Fatalf must not return in Pebble's
// eyes; where it does, the store is dead already and refuses what follows.
type pebbleLog struct {
	store *Store
	what  string
}

// Infof implements pebble.Logger.
func (l pebbleLog) Infof(format string, args ...any) {
	if !l.store.o.Log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	l.store.o.Log.Debug(fmt.Sprintf(format, args...), "store", l.what)
}

// Errorf implements pebble.Logger.
func (l pebbleLog) Errorf(format string, args ...any) {
	l.store.o.Log.Warn(fmt.Sprintf(format, args...), "store", l.what)
}

// Fatalf implements pebble.Logger.
func (l pebbleLog) Fatalf(format string, args ...any) {
	_ = l.store.fail(fmt.Errorf("%s: "+format, append([]any{l.what}, args...)...))
}
