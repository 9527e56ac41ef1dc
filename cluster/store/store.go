package store

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/mark"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/rows"
)

var (
	// ErrDead: a write, sync or read of this store has failed before. Stop the
	// process; its data is judged anew when it starts.
	ErrDead = errors.New("the store has failed; restart the node")
	// ErrForeign: the data belongs to another cluster or shard. Give the node
	// its own data directory.
	ErrForeign = errors.New("the data directory belongs to another cluster or shard")
)

// recentShare is the part of Options.MemoryBytes that recent entries get; the rest
// is for the Pebbles (tuning.go), whose cache has at least minCache bytes. What
// states keep from their Pebble has a heldShare beside it.
const (
	recentShare = 8
	minCache    = 1 << 20
	heldShare   = 2
)

// Options says where and how the store lives; every field but Ballast is needed.
type Options struct {
	// Dir is the data directory; "log", "state", "bulk", "snapshots" and "marks"
	// are made in it.
	Dir string
	FS  vfs.FS
	// MemoryBytes bounds memtables and caches of both Pebbles and the recent entries that
	// the logs keep decoded. What states keep from their Pebble is half as much again at most.
	MemoryBytes int64
	// Ballast is how many bytes of disk are kept for the moment at which it is
	// full, so that outcomes are recorded beyond it; 0 keeps none.
	Ballast int64
	Log     *slog.Logger
	// Apart reports whether large values may be kept in files of their own, which
	// older programs cannot read; nil: they may.
	Apart func() bool
	// Level is that of the cluster's format: files are written in no newer one. nil: the
	// newest that this program knows.
	Level func() int
	// Synced is called with the duration of each sync of the logs, from the goroutine that
	// syncs; nil: nobody wants to know.
	Synced func(time.Duration)
	// Fatal is called once, when a write, a sync or a read of our own data has
	// failed. Locks of the store are held during the call, so it must not call
	// the store. The process should end there; where it does not (a test), the
	// store refuses every write from then on and Close still works.
	Fatal func(error)
}

// Store is the pair of Pebbles of one node. Its methods may be called from any
// goroutine; Close comes after every other call has returned.
type Store struct {
	o     Options
	cache *pebble.Cache
	log   *pebble.DB
	state *pebble.DB
	marks *mark.File // of the logs
	files *mark.File // of the Pebbles' own files

	failure
	stalls atomic.Int64
	reads  raftlog.Stopwatch
	// syncing are the commits that nobody waits for.
	syncing sync.WaitGroup

	ballast *filesystem.Ballast
	large   *rows.Rows // the files of large values
	erasure erasure

	opened
}

// failure records that the store has failed.
type failure struct {
	cause  atomic.Pointer[error] // why the store is dead; nil while it lives
	dead   chan struct{}         // closed when cause is set
	wedged atomic.Bool           // a commit panicked; Pebble keeps its lock
}

// opened is what has been asked for.
type opened struct {
	mu       sync.Mutex // guards states and logs
	states   map[uint16]*State
	logs     map[uint16]*Log
	logCount atomic.Int64
	// mended has the notes about damage that went with their shards in this run: what
	// Pebble does in the background may come upon those files for a little longer.
	mended sync.Map
}

// get is what is open of a shard.
func (o *opened) get(shard uint16) (*Log, *State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.logs[shard], o.states[shard]
}

// Open opens or makes the store. An error names the damaged file where Pebble
// tells it.
func Open(o Options) (*Store, error) {
	if o.Apart == nil {
		o.Apart = func() bool { return true }
	}
	if o.Synced == nil {
		o.Synced = func(time.Duration) {}
	}
	if o.Level == nil {
		o.Level = func() int { return math.MaxInt }
	}
	s := &Store{
		o:       o,
		failure: failure{dead: make(chan struct{})},
		opened:  opened{states: map[uint16]*State{}, logs: map[uint16]*Log{}},
	}
	for _, dir := range []string{"log", "state", "bulk", "snapshots", "marks", "damaged"} {
		if err := o.FS.MkdirAll(s.path(dir), 0o700); err != nil {
			return nil, fmt.Errorf("make data directory: %w", err)
		}
	}
	if err := errors.Join(s.syncDir(o.Dir), s.syncDir(o.FS.PathDir(o.Dir))); err != nil {
		return nil, err
	}
	var err error
	s.ballast, err = filesystem.OpenBallast(filesystem.BallastOptions{FS: o.FS, Path: s.path("ballast"), Bytes: o.Ballast, Log: o.Log})
	if err != nil {
		return nil, err
	}
	s.o.FS = filesystem.TimeReads(s.ballast.FS(), s.reads.Start)
	s.cache = pebble.NewCache(max(o.MemoryBytes-s.recent(), minCache))
	defer s.cache.Unref() // the Pebbles hold their own references
	if err := s.openPebbles(); err != nil {
		return nil, errors.Join(err, s.closePebbles())
	}
	path := s.path("marks", "marks")
	if s.marks, err = mark.Open(mark.Options{FS: s.o.FS, Path: path, Log: o.Log, Fail: s.fail}); err != nil {
		return nil, errors.Join(err, s.closePebbles())
	}
	if err := s.syncDir(s.path("marks")); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.ballast.Wait()
	return s, nil
}

// recent is how many bytes of decoded entries all logs keep together.
func (s *Store) recent() int64 { return s.o.MemoryBytes / recentShare }

// FS is the file system of the store: writes take the ballast's room when the disk is full, and then
// wait for some.
func (s *Store) FS() vfs.FS { return s.o.FS }

// Hurry has writes fail that wait for room on a full disk: the process is to end.
func (s *Store) Hurry() { s.ballast.Hurry() }

// Close writes the marks, flushes the state and closes both Pebbles. Views and
// snapshot streams must be closed before.
func (s *Store) Close() error {
	s.Hurry()
	if s.Err() == nil {
		s.syncing.Wait()
	}
	err := s.marks.Close()
	if s.Err() == nil {
		err = errors.Join(err, s.FlushState())
	}
	return errors.Join(err, s.closePebbles())
}

// FlushState makes the states of all shards durable as they are now.
func (s *Store) FlushState() error {
	if err := s.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	before := make(map[*State]*rows.Head, len(s.states))
	for _, st := range s.states {
		before[st] = st.head.Load()
	}
	s.mu.Unlock()
	for st := range before {
		if err := st.writeChanges(); err != nil && !errors.Is(err, ErrDropped) {
			return err
		}
	}
	done, err := s.state.AsyncFlush()
	if err != nil {
		return s.fail(fmt.Errorf("flush state: %w", err))
	}
	select {
	case <-done:
	case <-s.dead:
		return s.Err()
	}
	if err := s.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	for st, h := range before {
		// What was flushed says nothing of a state that is being replaced.
		if st.head.Load().Era == h.Era {
			st.durable = max(st.durable, h.Applied)
		}
	}
	s.mu.Unlock()
	return nil
}

// Err is nil while the store lives, and wraps ErrDead and the cause afterwards.
func (s *Store) Err() error {
	if cause := s.cause.Load(); cause != nil {
		return fmt.Errorf("%w (%w)", ErrDead, *cause)
	}
	return nil
}

// fail marks the store dead and reports to Options.Fatal, both once. The
// marking comes first: whoever is woken by the failure already finds it dead.
func (s *Store) fail(err error) error {
	if s.cause.CompareAndSwap(nil, &err) {
		close(s.dead)
		s.o.Log.Error("storage failed; the node must stop", "err", err)
		s.o.Fatal(err)
	}
	return s.Err()
}

// commit commits a batch and closes it.
func (s *Store) commit(what string, b *pebble.Batch, o *pebble.WriteOptions) (err error) {
	defer b.Close()
	return s.commits(what, func() error { return b.Commit(o) })
}

// commitLog is commit for a batch of the log.
func (s *Store) commitLog(what string, b *pebble.Batch, o *pebble.WriteOptions) error {
	s.erasure.awaitWAL()
	return s.commit(what, b, o)
}

// commitSoon commits a batch of the log, whose changes can be read when it returns
// without an error. Then it calls synced when they are, or with commit's error, and
// closes the batch.
func (s *Store) commitSoon(what string, b *pebble.Batch, synced func(error)) error {
	s.erasure.awaitWAL()
	if err := s.commits(what, func() error { return s.log.ApplyNoSyncWait(b, pebble.Sync) }); err != nil {
		return err // Pebble may have it still
	}
	s.syncing.Go(func() {
		err := s.commits(what, b.SyncWait)
		_ = b.Close() // of a batch that is committed
		synced(err)
	})
	return nil
}

// commits carries out a step of a commit. Pebble's answer alone proves nothing:
// after a failed sync its logger's Fatalf was called and the commit "succeeds".
func (s *Store) commits(what string, step func() error) (err error) {
	if err := s.Err(); err != nil {
		return err
	}
	defer s.erasure.writes.Add(1)
	// A commit that comes between a failed sync and its Fatalf panics.
	defer func() {
		if r := recover(); r != nil {
			s.wedged.Store(true)
			err = s.fail(fmt.Errorf("%s: %v", what, r))
		}
	}()
	if err := step(); err != nil {
		return s.fail(fmt.Errorf("%s: %w", what, err))
	}
	return s.Err()
}

// Log is one shard's log, term and vote (package raftlog).
type Log = raftlog.Log

// Log opens the log of a shard. It fails with ErrDamaged where Damaged does. All
// calls for one shard return the same Log.
func (s *Store) Log(shard uint16) (*Log, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.logs[shard]; l != nil {
		return l, nil
	}
	if err := s.Damaged(shard); err != nil {
		return nil, err
	}
	l, err := raftlog.Open(shard, raftlog.Options{
		DB:     s.log,
		Commit: s.commitLog,
		Soon:   s.commitSoon,
		Fail:   func(err error) error { return s.failRead("log", shard, err) },
		Recent: func() int64 { return s.recent() / max(s.logCount.Load(), 1) },
		Bulk:   s.large.Files,
		Apart:  s.o.Apart,
	})
	if err != nil {
		return nil, err
	}
	s.logs[shard] = l
	s.logCount.Store(int64(len(s.logs)))
	return l, nil
}

// Mark is one shard's high-water mark (package mark, PROTOCOL 7).
type Mark = mark.Mark

// Mark opens the mark of a shard. It fails with ErrDamaged when a mark was there
// before and cannot be read, and with ErrForgotten when the log has lost a vote. All calls for one shard return the same Mark.
func (s *Store) Mark(shard uint16) (*Mark, error) {
	l, err := s.Log(shard)
	if err != nil {
		return nil, err
	}
	expected, err := l.Guarded()
	if err != nil {
		return nil, err
	}
	m, err := s.marks.Shard(shard, expected)
	if errors.Is(err, mark.ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	if has, want := l.Ballots(), m.Ballots(); has < want {
		return nil, fmt.Errorf("shard %d: %d terms and votes were written, but only %d are in %s: %w", shard, want, has, s.path("log"), ErrForgotten)
	}
	l.CountBallots(m.CountBallots)
	if expected {
		return m, nil
	}
	return m, l.Guard()
}

// path is a name in the data directory.
func (s *Store) path(names ...string) string {
	return s.o.FS.PathJoin(append([]string{s.o.Dir}, names...)...)
}

// syncDir makes the names in a directory durable.
func (s *Store) syncDir(dir string) error {
	d, err := s.o.FS.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}
