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

	"quorumta/queue/feed"
	"quorumta/queue/state"
)

const (
	// interval is how often what was folded is taken in. A search does not wait for that.
	interval = 500 * time.Millisecond
	// backlog is how many records may wait. Behind more the history is read again.
	backlog = 128 << 10
	// again is when an index that could not be written is begun anew, if the disk has so much
	// room then: outcomes of mail need the last of it.
	again     = time.Minute
	leastRoom = 1 << 30
	// leastLeft is where it gives its own room back, and does not wait for the disk to be full.
	leastLeft = 256 << 20
	// cacheBytes and memtableBytes bound the memory of the store.
	cacheBytes    = 16 << 20
	memtableBytes = 8 << 20
	// overlaps is how many segments' rows lie beside each other before they are merged. Each merge
	// writes the day anew.
	overlaps = 16
	// unsynced is how much of a file is written before any of it is synced: all of it.
	unsynced = 64 << 20
)

// Options says where an index is, and whose.
type Options struct {
	// Dir is a directory for it alone, which is made and deleted.
	Dir string
	FS  vfs.FS
	// View calls f with the state of a shard as it is now, and fails where there is none here.
	View func(shard uint16, f func(state.Reader)) error
	// Timeline returns the timeline of a shard; nil means the identity.
	Timeline func(shard uint16) state.Timeline
	Log      *slog.Logger
}

// Index is that of a node. Its methods are safe for concurrent use.
type Index struct {
	o Options

	mu sync.RWMutex // held for reading while db is used
	db any          // nil while there is none; see dbOf
	// broken is why it cannot be used, of failing.
	failing sync.Mutex
	broken  error

	shards struct {
		sync.Mutex
		byID map[uint16]*shard
	}
}

// dbOf is the index's database. No field or method here names Pebble's types, or each package that uses
// an Index would compile Pebble's generic code anew.
func dbOf(x *Index) *pebble.DB { return x.db.(*pebble.DB) }

// setter is the database, or a batch of it.
type setter interface {
	Set(key, value []byte, o *pebble.WriteOptions) error
}

// New makes an index that follows nothing yet. Run opens it.
func New(o Options) *Index {
	x := &Index{o: o}
	x.shards.byID = map[uint16]*shard{}
	return x
}

// Follow has the index take in a shard, of which this node has a replica from now on. It is called
// before anything is folded.
func (x *Index) Follow(id uint16, records *feed.Feed[state.Record]) {
	x.shards.Lock()
	defer x.shards.Unlock()
	x.shards.byID[id] = &shard{index: x, id: id, follower: records.FollowUpTo(backlog)}
}

// Drop forgets a shard of which this node has no replica any more.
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
	for _, row := range []byte{rowCovered, rowSegment, rowIDs, rowBucket, rowSet, rowOutcomes} {
		prefix := shardKey(row, shard)
		if err := dbOf(x).DeleteRange(prefix, after(prefix), pebble.NoSync); err != nil {
			return err
		}
	}
	return nil
}

// sweep deletes the rows of shards that have gone while the node was down.
func (x *Index) sweep() error {
	it, err := dbOf(x).NewIter(&pebble.IterOptions{LowerBound: []byte{rowCovered}, UpperBound: []byte{rowCovered + 1}})
	if err != nil {
		return err
	}
	var gone []uint16
	for ok := it.First(); ok; ok = it.Next() {
		if id := binary.BigEndian.Uint16(it.Key()[1:]); x.shard(id) == nil {
			gone = append(gone, id)
		}
	}
	err = it.Close()
	for _, id := range gone {
		err = errors.Join(err, x.clear(id))
	}
	return err
}

// Missed says that the state of a shard was replaced by another one, so that nothing was told of
// what happened in between.
func (x *Index) Missed(id uint16) {
	if s := x.shard(id); s != nil {
		s.missed.Store(true)
	}
}

// errRebuild: the index is of another format.
var errRebuild = errors.New("the search index needs to be rebuilt")

func (x *Index) shard(id uint16) *shard {
	x.shards.Lock()
	defer x.shards.Unlock()
	return x.shards.byID[id]
}

func (x *Index) all() []*shard {
	x.shards.Lock()
	defer x.shards.Unlock()
	return slices.SortedFunc(maps.Values(x.shards.byID), func(a, b *shard) int { return int(a.id) - int(b.id) })
}

// fail notes that the index cannot be used. Nobody but searches is concerned.
func (x *Index) fail(err error) {
	x.failing.Lock()
	defer x.failing.Unlock()
	if x.broken == nil && err != nil {
		x.broken = err
	}
}

func (x *Index) why() error {
	x.failing.Lock()
	defer x.failing.Unlock()
	return x.broken
}

// Run keeps the index up to date until ctx ends.
func (x *Index) Run(ctx context.Context) {
	defer x.close()
	var failed time.Time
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
			if time.Since(failed) < 2*again || !x.roomy() { // it does not get better
				wait = again
			}
			failed = time.Now()
		}
		x.close()
		if err := x.o.FS.RemoveAll(x.o.Dir); err != nil {
			x.o.Log.Error("cannot delete the search index", "err", err)
		}
		for _, s := range x.all() {
			s.forget()
		}
		x.rest(ctx, wait)
	}
}

// rest waits until the index can be begun anew. Its history is read then, so that what is folded
// meanwhile need not stay in memory.
func (x *Index) rest(ctx context.Context, wait time.Duration) {
	for end := time.Now().Add(wait); ctx.Err() == nil && (time.Now().Before(end) || wait > 0 && !x.roomy()); {
		for _, s := range x.all() {
			_, _ = s.follower.Take(nil)
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
		}
	}
}

// roomy reports whether the disk has room for an index.
func (x *Index) roomy() bool { return x.left(leastRoom) }

// left reports whether the disk has so many bytes left. One that does not tell has.
func (x *Index) left(bytes uint64) bool {
	disk, err := x.o.FS.GetDiskUsage(x.o.FS.PathDir(x.o.Dir))
	return err != nil || disk.AvailBytes >= bytes
}

// follow takes in what is folded until the index cannot be used or ctx ends.
func (x *Index) follow(ctx context.Context) error {
	for {
		began := time.Now()
		var done turn
		for _, s := range x.all() {
			one, err := s.advance()
			if err != nil {
				return err
			}
			done.more, done.mail = done.more || one.more, done.mail || one.mail
		}
		if err := x.why(); err != nil {
			return err
		}
		if !x.left(leastLeft) {
			return errors.New("the disk is nearly full, and the remaining space is reserved for mail")
		}
		select {
		case <-time.After(done.pause(time.Since(began))):
		case <-ctx.Done():
			return nil
		}
	}
}

// open opens the store, and deletes one of another format.
func (x *Index) open() error {
	if err := x.o.FS.MkdirAll(x.o.Dir, 0o700); err != nil {
		return fmt.Errorf("cannot create the search index directory: %w", err)
	}
	x.failing.Lock()
	x.broken = nil
	x.failing.Unlock()
	cache := pebble.NewCache(cacheBytes)
	defer cache.Unref()
	db, err := pebble.Open(x.o.Dir, &pebble.Options{
		FS: disk{x.o.FS, x.fail}, Cache: cache, MemTableSize: memtableBytes, DisableWAL: true, FormatMajorVersion: pebble.FormatNewest,
		Logger: logger{x}, MaxOpenFiles: 200,
		L0CompactionThreshold: overlaps, L0StopWritesThreshold: 4 * overlaps, BytesPerSync: unsynced,
		EventListener: &pebble.EventListener{BackgroundError: x.fail},
	})
	if err != nil {
		return fmt.Errorf("cannot open the search index: %w", err)
	}
	x.mu.Lock()
	x.db = db
	x.mu.Unlock()
	known, err := x.get([]byte{rowFormat})
	if err == nil && known == nil {
		err = db.Set([]byte{rowFormat}, []byte(format), pebble.NoSync)
	} else if err == nil && string(known) != format {
		err = errRebuild
	}
	return errors.Join(err, x.sweep(), x.why())
}

// get reads a row, nil if there is none.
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

// close writes what is in memory, if the index is good, and closes the store.
func (x *Index) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.db == nil {
		return
	}
	if x.why() == nil {
		for _, s := range x.all() {
			x.fail(s.finish())
		}
		x.fail(dbOf(x).Flush())
	}
	defer func() { // Pebble panics where a reader was left behind by an error
		if p := recover(); p != nil {
			x.o.Log.Error("cannot close the search index", "err", p)
		}
	}()
	if err := dbOf(x).Close(); err != nil {
		x.o.Log.Error("cannot close the search index", "err", err)
	}
	x.db = nil
}

// logger keeps Pebble from ending the process.
type logger struct{ x *Index }

// Infof implements pebble.Logger.
func (l logger) Infof(string, ...any) {}

// Errorf implements pebble.Logger.
func (l logger) Errorf(format string, args ...any) {
	l.x.o.Log.Warn(fmt.Sprintf(format, args...), "store", "index")
}

// Fatalf implements pebble.Logger.
func (l logger) Fatalf(format string, args ...any) { l.x.fail(fmt.Errorf(format, args...)) }
