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
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
	"quorumta/internal/compaction"
)

var (
	// ErrFailed means that an earlier write, sync or read has failed. The process must exit; its data is checked
	// again at the next start.
	ErrFailed = errors.New("the node's storage has failed; restart the node")
	// ErrForeign means that the data belongs to another cluster or shard. The node needs its own data
	// directory.
	ErrForeign = errors.New("wrong cluster or shard")
)

// Recent log entries get 1/recentDivisor of Options.MemoryBytes. The rest, at least minCache, goes to Pebble's
// cache (see tuning.go). Entry data held by buffered state changes may use another 1/heldDivisor.
const (
	recentDivisor = 8
	minCache      = 1 << 20
	heldDivisor   = 2
)

// Options configures a Store. Every field is required, except BallastBytes and those with a documented default.
type Options struct {
	// Dir is the data directory. Open creates its subdirectories.
	Dir string
	FS  vfs.FS
	// MemoryBytes limits the memtables and caches of both databases and the logs' cache of recent entries.
	// Buffered state changes may hold up to half as much again.
	MemoryBytes int64
	// BallastBytes is the number of bytes reserved for when the disk is full, so that delivery outcomes can still
	// be recorded. 0 disables it.
	BallastBytes int64
	Log          *slog.Logger
	// FormatVersion returns the cluster's format version, which limits the file formats written. If it is nil, the
	// newest is used.
	FormatVersion func() int
	// OnSynced, if not nil, is called with the duration of each log sync, on the syncing goroutine.
	OnSynced func(time.Duration)
	// OnFatal is called once, when a write, sync or read of the store's data fails. Store locks are held during
	// the call, so it must not call the store. It should end the process. If it returns, as in tests, the
	// store refuses all further writes, and Close still works.
	OnFatal func(error)
}

// Store holds the logs and states of all shards on one node. Its methods are safe for concurrent use, but
// Close must be called after all others have returned.
type Store struct {
	o              Options
	cache          *pebble.Cache
	log            *pebble.DB
	state          *pebble.DB
	schedulers     map[*pebble.DB]*compaction.Scheduler // of log and state; not changed after Open
	logWatermarks  *raftlog.MarkFile                    // high-water marks of the logs
	fileWatermarks *raftlog.MarkFile                    // high-water marks of the MANIFEST and WAL files

	// These fields record that the store has failed.
	failure      atomic.Pointer[error] // why the store is dead; nil until then
	dead         chan struct{}         // closed when cause is set
	fatalHandled chan struct{}         // closed when Options.OnFatal has returned
	// wedge closes wedged. It is called if closing a database would block forever, because a panicking commit
	// holds Pebble's lock or a flush or compaction cannot end.
	wedged chan struct{}
	wedge  func()

	stalls atomic.Int64
	reads  raftlog.Stopwatch
	// syncing tracks the commits whose sync runs in the background.
	syncing sync.WaitGroup

	ballast *filesystem.Ballast
	db      *statedb.DB // the state's rows and the bulk files
	erasure erasure

	// These fields hold the logs and states that have been opened.
	mu       sync.Mutex // guards states and logs
	states   map[uint16]*State
	logs     map[uint16]*raftlog.Log
	logCount atomic.Int64
	// droppedDamage holds the damage records of shards dropped in this run. Pebble's background work may still
	// hit those files for a short time.
	droppedDamage sync.Map
}

// openShard returns a shard's log and state, each nil unless it is open.
func (s *Store) openShard(shard uint16) (*raftlog.Log, *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[shard], s.states[shard]
}

// Open opens or creates the store. The error names the damaged file if Pebble identifies one.
func Open(o Options) (*Store, error) {
	if o.OnSynced == nil {
		o.OnSynced = func(time.Duration) {}
	}
	if o.FormatVersion == nil {
		o.FormatVersion = func() int { return math.MaxInt }
	}
	wedged := make(chan struct{})
	s := &Store{
		o:    o,
		dead: make(chan struct{}), fatalHandled: make(chan struct{}),
		wedged: wedged, wedge: sync.OnceFunc(func() { close(wedged) }),
		states: map[uint16]*State{}, logs: map[uint16]*raftlog.Log{},
	}
	for _, dir := range []string{"log", "state", "bulk", "snapshots", "marks", "damaged"} {
		if err := o.FS.MkdirAll(s.path(dir), 0o700); err != nil {
			return nil, fmt.Errorf("cannot create the data directory: %w", err)
		}
	}
	if err := errors.Join(filesystem.SyncDir(s.o.FS, o.Dir), filesystem.SyncDir(s.o.FS, o.FS.PathDir(o.Dir))); err != nil {
		return nil, err
	}
	var err error
	s.ballast, err = filesystem.OpenBallast(filesystem.BallastOptions{FS: o.FS, Path: s.path("ballast"), Bytes: o.BallastBytes, Log: o.Log})
	if err != nil {
		return nil, err
	}
	s.o.FS = filesystem.TimeReads(s.ballast.FS(), s.reads.Start)
	s.cache = pebble.NewCache(max(o.MemoryBytes-s.recentBytes(), minCache))
	defer s.cache.Unref() // the databases hold their own references
	if err := s.openDatabases(); err != nil {
		return nil, errors.Join(err, s.closePebbles())
	}
	path := s.path("marks", "marks")
	s.logWatermarks, err = raftlog.OpenMarkFile(raftlog.MarkFileOptions{FS: s.o.FS, Path: path, Log: o.Log, Fail: s.fail})
	if err != nil {
		return nil, errors.Join(err, s.closePebbles())
	}
	if err := filesystem.SyncDir(s.o.FS, s.path("marks")); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.ballast.EnableWaiting()
	return s, nil
}

// recentBytes returns the total cache size for the recent entries of all logs.
func (s *Store) recentBytes() int64 { return s.o.MemoryBytes / recentDivisor }

// FS returns the store's file system. When the disk is full, its writes use up the ballast and then wait for
// free space.
func (s *Store) FS() vfs.FS { return s.o.FS }

// StopWaitingForSpace makes writes fail instead of waiting for free space, so that the process can exit.
func (s *Store) StopWaitingForSpace() { s.ballast.StopWaiting() }

// Close writes the marks, flushes the state and closes both databases. All views and snapshot streams must be
// closed first.
func (s *Store) Close() error {
	s.StopWaitingForSpace()
	if s.Err() == nil {
		s.syncing.Wait()
	}
	err := s.logWatermarks.Close()
	if s.Err() == nil {
		err = errors.Join(err, s.FlushState())
	}
	return errors.Join(err, s.closePebbles())
}

// FlushState makes the current states of all shards durable.
func (s *Store) FlushState() error {
	if err := s.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	before := make(map[*State]*statedb.Head, len(s.states))
	for _, st := range s.states {
		before[st] = st.head.Load()
	}
	s.mu.Unlock()
	for st := range before {
		if err := st.writeChanges(); err != nil && !errors.Is(err, raftlog.ErrDropped) {
			return err
		}
	}
	done, err := s.state.AsyncFlush()
	if err != nil {
		return s.fail(fmt.Errorf("cannot flush the state database to disk: %w", err))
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
		// The flush does not cover a state whose restore has started since.
		if st.head.Load().RestoreCount == h.RestoreCount {
			st.durable = max(st.durable, h.Applied)
		}
	}
	s.mu.Unlock()
	return nil
}

// Err returns nil until the store fails, and then an error that wraps ErrFailed and the cause.
func (s *Store) Err() error {
	if cause := s.failure.Load(); cause != nil {
		return fmt.Errorf("%w (%w)", ErrFailed, *cause)
	}
	return nil
}

// fail marks the store dead, calls Options.OnFatal, and returns Err. Only the first call has an effect. The
// store is marked first, so that any goroutine woken by the failure finds it dead.
func (s *Store) fail(err error) error {
	if s.failure.CompareAndSwap(nil, &err) {
		close(s.dead)
		defer close(s.fatalHandled)
		s.o.Log.Error("storage failed; the node must stop", "err", err)
		s.o.OnFatal(err)
	}
	return s.Err()
}

// awaitFatal waits until Options.OnFatal has returned, and returns err, which must come from fail. Code that is
// about to panic calls it, so that it does not crash a process that another goroutine is already shutting down.
func (s *Store) awaitFatal(err error) error {
	<-s.fatalHandled
	return err
}

// commit commits a batch and closes it.
func (s *Store) commit(op string, b *pebble.Batch, o *pebble.WriteOptions) (err error) {
	defer b.Close()
	return s.runCommitStep(op, func() error { return b.Commit(o) })
}

// commitLog is like commit for a batch of the log database. It first waits for any WAL switch.
func (s *Store) commitLog(op string, b *pebble.Batch, o *pebble.WriteOptions) error {
	s.erasure.awaitWAL()
	return s.commit(op, b, o)
}

// commitLogAsync commits a log batch without waiting for its sync. If it returns nil, the changes are
// readable, and another goroutine later closes the batch and calls synced with the result of the sync.
func (s *Store) commitLogAsync(op string, b *pebble.Batch, synced func(error)) error {
	s.erasure.awaitWAL()
	if err := s.runCommitStep(op, func() error { return s.log.ApplyNoSyncWait(b, pebble.Sync) }); err != nil {
		return err // Pebble may still be using the batch, so do not close it
	}
	s.syncing.Go(func() {
		err := s.runCommitStep(op, b.SyncWait)
		_ = b.Close() // the batch is already committed
		synced(err)
	})
	return nil
}

// runCommitStep runs one step of a commit, and fails the store on an error or panic. It also checks the store
// afterward, because after a failed sync Pebble calls its logger's Fatalf and reports success.
func (s *Store) runCommitStep(op string, step func() error) (err error) {
	if err := s.Err(); err != nil {
		return err
	}
	defer s.erasure.writes.Add(1)
	// A commit that runs between a failed sync and its Fatalf panics.
	defer func() {
		if r := recover(); r != nil {
			s.wedge()
			err = s.fail(fmt.Errorf("cannot %s: %v", op, r))
		}
	}()
	if err := step(); err != nil {
		return s.fail(fmt.Errorf("cannot %s: %w", op, err))
	}
	return s.Err()
}

// Log opens a shard's log. It fails with ErrDamaged if Damaged does. All calls for one shard return the same
// Log.
func (s *Store) Log(shard uint16) (*raftlog.Log, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.logs[shard]; l != nil {
		return l, nil
	}
	if err := s.Damaged(shard); err != nil {
		return nil, err
	}
	l, err := raftlog.Open(shard, raftlog.Options{
		DB:              s.log,
		Commit:          s.commitLog,
		CommitAsync:     s.commitLogAsync,
		Fail:            func(err error) error { return s.failRead("log", shard, err) },
		CacheLimitBytes: func() int64 { return s.recentBytes() / max(s.logCount.Load(), 1) },
		Bulk:            s.db.Files,

		MinBulkBytes: s.minBulkBytes(),
	})
	if err != nil {
		return nil, err
	}
	s.logs[shard] = l
	s.logCount.Store(int64(len(s.logs)))
	return l, nil
}

// Mark opens a shard's high-water mark. It fails with ErrDamaged if an existing mark is missing or unreadable,
// and with ErrVoteLost if the log has lost a vote. All calls for one shard return the same Mark.
func (s *Store) Mark(shard uint16) (*raftlog.HighWaterMark, error) {
	l, err := s.Log(shard)
	if err != nil {
		return nil, err
	}
	expected, err := l.HasMark()
	if err != nil {
		return nil, err
	}
	m, err := s.logWatermarks.OpenMark(shard, expected)
	if errors.Is(err, raftlog.ErrMarkDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	storedWrites := l.StableWrites()
	markedWrites := m.StableWrites()
	if storedWrites < markedWrites {
		return nil, fmt.Errorf("shard %d: expected %d saved votes and Raft terms, but found only %d in %s: %w",
			shard, markedWrites, storedWrites, s.path("log"), ErrVoteLost)
	}
	l.OnStableWrite(m.RecordStableWrites)
	if expected {
		return m, nil
	}
	return m, l.RecordHasMark()
}

// path joins names to the data directory.
func (s *Store) path(names ...string) string {
	return s.o.FS.PathJoin(append([]string{s.o.Dir}, names...)...)
}
