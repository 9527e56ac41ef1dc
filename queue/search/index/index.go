package index

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/compaction"
	"quorumta/internal/timeutil"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

const (
	// indexInterval is how often applied records are indexed. A search indexes pending records itself.
	indexInterval = 500 * time.Millisecond
	// maxPendingRecords is how many records may be pending. Beyond that, the history is reread.
	maxPendingRecords = 128 << 10
	// After repeated failures, a rebuild waits for retryDelay and until minFreeBytesToRebuild bytes are free,
	// because recording deliveries needs the remaining space.
	retryDelay            = time.Minute
	minFreeBytesToRebuild = 1 << 30
	// minFreeBytesToKeep is the free space below which the index deletes itself, before the disk is full.
	minFreeBytesToKeep = 256 << 20
	// cacheBytes and memtableBytes bound the memory of the store.
	cacheBytes    = 16 << 20
	memtableBytes = 8 << 20
	// l0Threshold is the number of overlapping flushes that triggers a compaction. Each compaction rewrites
	// the day.
	l0Threshold = 16
	// bytesPerSync is large enough that a file is synced only once it is complete.
	bytesPerSync = 64 << 20
)

// Options holds the location and dependencies of an Index.
type Options struct {
	// Dir is a dedicated directory, which the index creates and deletes.
	Dir string
	FS  vfs.FS
	// View calls f with a snapshot of a shard's state. It fails if this node has no replica.
	View func(shard uint16, f func(state.Reader)) error
	// Timeline returns the timeline of a shard; nil means the identity.
	Timeline func(shard uint16) state.Timeline
	// IsCongested reports whether inbound mail is waiting for the node; nil means never.
	IsCongested func() bool
	Log         *slog.Logger
}

// Index is a node's search index. Its methods are safe for concurrent use.
type Index struct {
	o Options

	mu sync.RWMutex // held for reading while db is used
	db any          // nil while closed; see dbOf
	// failureMu guards broken, the error that made the index unusable.
	failureMu  sync.Mutex
	failureErr error

	shards struct {
		sync.Mutex
		byID map[uint16]*shard
	}
}

// dbOf returns the index's database. No field or method may name Pebble's types, or every package that uses an
// Index would recompile Pebble's generic code.
func dbOf(x *Index) *pebble.DB { return x.db.(*pebble.DB) }

// setter is a database or a batch.
type setter interface {
	Set(key, value []byte, o *pebble.WriteOptions) error
}

// New returns an Index without any shards. Run opens it.
func New(o Options) *Index {
	x := &Index{o: o}
	x.shards.byID = map[uint16]*shard{}
	return x
}

// Follow starts indexing a shard that this node now has a replica of. It must be called before any entry is
// applied.
func (x *Index) Follow(id uint16, records *feed.Feed[state.Record]) {
	x.shards.Lock()
	defer x.shards.Unlock()
	x.shards.byID[id] = &shard{index: x, id: id, follower: records.Follow(maxPendingRecords)}
}

// Drop stops indexing a shard whose replica has left this node, and deletes its rows.
func (x *Index) Drop(id uint16) {
	x.shards.Lock()
	s := x.shards.byID[id]
	delete(x.shards.byID, id)
	x.shards.Unlock()
	if s == nil {
		return
	}
	s.follower.Close()
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		x.fail(x.clear(id))
		s.loaded = false
	}
}

// clear deletes all rows of a shard.
func (x *Index) clear(shard uint16) error {
	for _, row := range []byte{rowCovered, rowSegment, rowIDs, rowBucket, rowBitmap, rowOutcomes} {
		prefix := shardKey(row, shard)
		if err := dbOf(x).DeleteRange(prefix, prefixEnd(prefix), pebble.NoSync); err != nil {
			return err
		}
	}
	return nil
}

// deleteOrphans deletes the rows of shards that were removed while the node was down.
func (x *Index) deleteOrphans() error {
	it, err := dbOf(x).NewIter(&pebble.IterOptions{LowerBound: []byte{rowCovered}, UpperBound: []byte{rowCovered + 1}})
	if err != nil {
		return err
	}
	var removed []uint16
	for ok := it.First(); ok; ok = it.Next() {
		if id := binary.BigEndian.Uint16(it.Key()[1:]); x.shard(id) == nil {
			removed = append(removed, id)
		}
	}
	err = it.Close()
	for _, id := range removed {
		err = errors.Join(err, x.clear(id))
	}
	return err
}

// MarkRecordsMissed records that a snapshot has replaced a shard's state, so that the skipped records must be read from
// the history.
func (x *Index) MarkRecordsMissed(id uint16) {
	if s := x.shard(id); s != nil {
		s.missed.Store(true)
	}
}

// errRebuild means that the stored index has a different format.
var errRebuild = errors.New("the search index needs to be rebuilt")

// shard returns the index of one shard, or nil if it is not being followed.
func (x *Index) shard(id uint16) *shard {
	x.shards.Lock()
	defer x.shards.Unlock()
	return x.shards.byID[id]
}

// allShards returns the followed shards in ID order.
func (x *Index) allShards() []*shard {
	x.shards.Lock()
	defer x.shards.Unlock()
	return slices.SortedFunc(maps.Values(x.shards.byID), func(a, b *shard) int { return int(a.id) - int(b.id) })
}

// fail marks the index as unusable if err is not nil. Only searches are affected.
func (x *Index) fail(err error) {
	x.failureMu.Lock()
	defer x.failureMu.Unlock()
	if x.failureErr == nil && err != nil {
		x.failureErr = err
	}
}

// failure returns the error that made the index unusable, or nil.
func (x *Index) failure() error {
	x.failureMu.Lock()
	defer x.failureMu.Unlock()
	return x.failureErr
}

// Run keeps the index up to date, rebuilding it after errors, until ctx is canceled.
func (x *Index) Run(ctx context.Context) {
	defer x.close()
	var failedAt time.Time
	for ctx.Err() == nil {
		err := x.open()
		if err == nil {
			err = x.follow(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		wait := time.Duration(0)
		if !errors.Is(err, errRebuild) {
			x.o.Log.Error("the search index is unusable and will be rebuilt; searches are slower until then", "err", err)
			if time.Since(failedAt) < 2*retryDelay || !x.canRebuild() { // an immediate retry would fail again
				wait = retryDelay
			}
			failedAt = time.Now()
		}
		x.close()
		if err := x.o.FS.RemoveAll(x.o.Dir); err != nil {
			x.o.Log.Error("cannot delete the search index", "err", err)
		}
		for _, s := range x.allShards() {
			s.reset()
		}
		x.waitToRebuild(ctx, wait)
	}
}

// waitToRebuild sleeps for wait and, if that is positive, until there is enough free space. It discards new
// records meanwhile, because the rebuild reads them from the history.
func (x *Index) waitToRebuild(ctx context.Context, wait time.Duration) {
	for end := time.Now().Add(wait); ctx.Err() == nil && (time.Now().Before(end) || (wait > 0 && !x.canRebuild())); {
		for _, s := range x.allShards() {
			_, _ = s.follower.Take(nil)
		}
		select {
		case <-time.After(indexInterval):
		case <-ctx.Done():
		}
	}
}

// canRebuild reports whether the disk has enough free space for an index.
func (x *Index) canRebuild() bool { return x.hasFreeSpace(minFreeBytesToRebuild) }

// hasFreeSpace reports whether the disk has at least the given bytes free, or its usage is unknown.
func (x *Index) hasFreeSpace(bytes uint64) bool {
	disk, err := x.o.FS.GetDiskUsage(x.o.FS.PathDir(x.o.Dir))
	return err != nil || disk.AvailBytes >= bytes
}

// follow indexes applied records until the index fails or ctx is canceled.
func (x *Index) follow(ctx context.Context) error {
	for {
		start := time.Now()
		var done roundResult
		for _, s := range x.allShards() {
			round, err := s.runRound()
			if err != nil {
				return err
			}
			done.more = done.more || round.more
			done.applied = done.applied || round.applied
		}
		if err := x.failure(); err != nil {
			return err
		}
		if !x.hasFreeSpace(minFreeBytesToKeep) {
			return errors.New("the disk is nearly full, and the remaining space is reserved for mail")
		}
		done.congested = done.more && x.o.IsCongested != nil && x.o.IsCongested()
		pause := done.pause(time.Since(start))
		if !done.more {
			pause = timeutil.UntilAlignedTick(pause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// open opens the store. It fails with errRebuild if the store has a different format.
func (x *Index) open() error {
	if err := x.o.FS.MkdirAll(x.o.Dir, 0o700); err != nil {
		return fmt.Errorf("cannot create the search index directory: %w", err)
	}
	x.failureMu.Lock()
	x.failureErr = nil
	x.failureMu.Unlock()
	cache := pebble.NewCache(cacheBytes)
	defer cache.Unref()
	o := &pebble.Options{
		FS: errorHidingFS{x.o.FS, x.fail}, Cache: cache, MemTableSize: memtableBytes, DisableWAL: true, FormatMajorVersion: pebble.FormatNewest,
		Logger: logger{x}, MaxOpenFiles: 200,
		L0CompactionThreshold: l0Threshold, L0StopWritesThreshold: 4 * l0Threshold, BytesPerSync: bytesPerSync,
		EventListener: &pebble.EventListener{BackgroundError: x.fail},
	}
	o.Experimental.CompactionScheduler = compaction.NewScheduler()
	db, err := pebble.Open(x.o.Dir, o)
	if err != nil {
		return fmt.Errorf("cannot open the search index: %w", err)
	}
	x.mu.Lock()
	x.db = db
	x.mu.Unlock()
	storedFormat, err := x.get([]byte{rowFormat})
	if err == nil && storedFormat == nil {
		err = db.Set([]byte{rowFormat}, []byte(formatVersion), pebble.NoSync)
	} else if err == nil && string(storedFormat) != formatVersion {
		err = errRebuild
	}
	return errors.Join(err, x.deleteOrphans(), x.failure())
}

// get returns a copy of a row, or nil if it does not exist.
func (x *Index) get(key []byte) ([]byte, error) {
	v, closer, err := dbOf(x).Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer closer.Close()
	return append([]byte{}, v...), nil
}

// close flushes pending data, unless the index has failed, and closes the store.
func (x *Index) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.db == nil {
		return
	}
	if x.failure() == nil {
		for _, s := range x.allShards() {
			x.fail(s.finish())
		}
		x.fail(dbOf(x).Flush())
	}
	defer func() { // Pebble panics if an error has leaked a reader
		if p := recover(); p != nil {
			x.o.Log.Error("cannot close the search index", "err", p)
		}
	}()
	if err := dbOf(x).Close(); err != nil {
		x.o.Log.Error("cannot close the search index", "err", err)
	}
	x.db = nil
}

// logger keeps Pebble from exiting the process.
type logger struct{ x *Index }

// Infof implements pebble.Logger.
func (l logger) Infof(string, ...any) {}

// Errorf implements pebble.Logger.
func (l logger) Errorf(format string, args ...any) {
	l.x.o.Log.Warn(fmt.Sprintf(format, args...), "store", "index")
}

// Fatalf implements pebble.Logger.
func (l logger) Fatalf(format string, args ...any) { l.x.fail(fmt.Errorf(format, args...)) }
