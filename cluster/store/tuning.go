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

// These constants divide Options.MemoryBytes, less the recent entries. Both databases share one block cache
// and reserve their memtables in it, so the total stays within its size. A memtable gets up to an eighth: the
// larger the state's is, the more mail comes and goes without being flushed. Each database may have three
// before writes stall, so memtables use at most 3/4.
const (
	memtableDivisor   = 8
	maxMemtables      = 3
	minMemtable       = 256 << 10
	maxMemtable       = 64 << 20
	logMemtableBytes  = 8 << 20 // maximum size of the log's memtable
	minSeparatedBytes = 1024    // values of this size or more go to blob files

	// l0Threshold is the number of overlapping flushes, which Pebble counts twice, that triggers a compaction.
	// Their tables hold only keys, so they are small and filters serve most reads, whereas each compaction
	// rewrites the level below. With Pebble's default of 4, every state flush caused a compaction, which took
	// a quarter of the node's time.
	l0Threshold = 20
	// tombstoneDensity is the fraction of a table's blocks that must be full of tombstones to trigger a
	// compaction. Every flush of a busy state exceeds Pebble's default of 0.1, because mail comes and goes
	// within it, and those compactions took a tenth of the node's time. Draining a backlog exceeds this value.
	tombstoneDensity = 0.5
	// stateTableBytes is the target size in bytes of the state's L0 tables; it doubles with each level. A flush is
	// split where a table would overlap ten times its size in the level below. New mail occupies a few narrow
	// key ranges, one per kind of row, and a table that spans two of them makes each compaction rewrite the
	// queued mail in between. With Pebble's default of 2 MB and a million queued messages, that took a quarter
	// of a node's time.
	stateTableBytes = 512 << 10
	// logTableBytes is the target size in bytes of the log's L0 tables, including their blob values, so that each
	// flush makes one table. A table needs one file for keys and one for values, and creating a file on ext4
	// takes a millisecond right after many deletions. With Pebble's default of 2 MB, these were a fifth of all
	// files created for large messages.
	logTableBytes = maxMemtable
	// maxManifestBytes is the size at which a MANIFEST is rotated. Every erase pass adds to it.
	maxManifestBytes = 4 << 20
	// maxCompactions limits the concurrent compactions of a database, each of which has its own buffers.
	maxCompactions = 8
)

// minBulkBytes returns the size from which an entry's data goes to a bulk file. That saves writing it twice, but
// takes a second sync and, while the file grows, a journal commit: up to four disk writes instead of one. Below
// 64 KiB, those cost more on a disk with a write limit. A store with little memory uses a lower threshold,
// because inline data fills its memtables.
func (s *Store) minBulkBytes() int { return int(min(s.o.MemoryBytes/2048, 64<<10)) }

// commonOptions returns the options shared by both databases. what is "log" or "state".
func (s *Store) commonOptions(name string, blobs *blobRewrites) *pebble.Options {
	failed := func(err error) {
		if errors.Is(err, filesystem.ErrUnfinishedBlob) {
			defer s.wedge() // afterward, so that those who give up find the cause in Err
		}
		s.failBackground(name, err)
	}
	o := &pebble.Options{
		FS:                          filesystem.ReportBlobErrors(s.o.FS, failed),
		Cache:                       s.cache,
		FormatMajorVersion:          pebbleFormatFor(s.o.FormatVersion()),
		MemTableSize:                jitteredSize(min(max(s.o.MemoryBytes/memtableDivisor, minMemtable), maxMemtable)),
		MemTableStopWritesThreshold: maxMemtables,
		L0CompactionThreshold:       l0Threshold,
		L0StopWritesThreshold:       64,
		FlushDelayDeleteRange:       10 * time.Second,
		MaxManifestFileSize:         maxManifestBytes,
		MaxOpenFiles:                filesystem.MaxCachedFiles(),
		CompactionConcurrencyRange:  func() (int, int) { return 1, min(runtime.GOMAXPROCS(0), maxCompactions) },
		Logger:                      pebbleLog{store: s, name: name},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				if errors.Is(err, syscall.ENOSPC) { // Pebble retries, and the disk alert reports it
					s.o.Log.Debug("not enough disk space to write a table; retrying", "store", name, "err", err)
					return
				}
				if errors.Is(err, pebble.ErrCancelledCompaction) { // dropping a shard cancels a flush of its rows
					s.o.Log.Debug("a flush was canceled; retrying", "store", name, "err", err)
					return
				}
				failed(err)
			},
			BlobFileRewriteEnd: blobs.recordRewrite,
			// The reader also gets an error and handles it.
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				s.o.Log.Error("a file is damaged", "store", name, "path", i.Path)
			},
			WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
				s.stalls.Add(1)
				s.o.Log.Warn("writes are stalled until the disk catches up", "store", name, "reason", i.Reason)
			},
		},
	}
	o.Experimental.TombstoneDenseCompactionThreshold = tombstoneDensity
	// Entries and content are written once and deleted soon. In blob files, compactions do not rewrite them.
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled:               true,
			MinimumSize:           minSeparatedBytes,
			MaxBlobReferenceDepth: 500,
			TargetGarbageRatio:    blobs.garbageRatio(),
		}
	}
	return o
}

// jitteredSize returns a random memtable size between 3/5 of limit and limit. Replicas receive the same
// writes, so with equal sizes all would flush at once and leave no quorum free to respond.
func jitteredSize(limit int64) uint64 { return uint64(limit - rand.Int64N(limit*2/5)) }

// logOptions returns the options for the database of logs, votes and terms.
func (s *Store) logOptions() *pebble.Options {
	o := s.commonOptions("log", &s.erasure.logBlobs)
	// The log's files are rarely read again.
	o.FS = filesystem.ZeroFillWALs(filesystem.TimeSyncs(filesystem.EvictBlobs(o.FS), s.o.OnSynced))
	// Entries reach a table with any memtable size, since the log is compacted much later. Small memtables are
	// reused sooner, and faulting in fresh memory costs a writer milliseconds.
	o.MemTableSize = min(o.MemTableSize, jitteredSize(logMemtableBytes))
	o.TargetFileSizes[0] = logTableBytes
	return o
}

// stateOptions returns the options for the database of states. It has no WAL, and has Bloom filters because
// most reads during apply are for keys that may not exist.
func (s *Store) stateOptions() *pebble.Options {
	o := s.commonOptions("state", &s.erasure.stateBlobs)
	o.DisableWAL = true
	o.Experimental.SpanPolicyFunc = splitAtContent
	o.TargetFileSizes[0] = stateTableBytes
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return o
}

// pebbleLog adapts Pebble's logger to slog. Pebble expects Fatalf not to return. If it does, the store is
// already dead and refuses further work.
type pebbleLog struct {
	store *Store
	name  string
}

// Infof implements pebble.Logger.
func (l pebbleLog) Infof(format string, args ...any) {
	if !l.store.o.Log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	l.store.o.Log.Debug(fmt.Sprintf(format, args...), "store", l.name)
}

// Errorf implements pebble.Logger.
func (l pebbleLog) Errorf(format string, args ...any) {
	l.store.o.Log.Warn(fmt.Sprintf(format, args...), "store", l.name)
}

// Fatalf implements pebble.Logger.
func (l pebbleLog) Fatalf(format string, args ...any) {
	_ = l.store.fail(fmt.Errorf("fatal error in the %s database: "+format, append([]any{l.name}, args...)...))
}
