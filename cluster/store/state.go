package store

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/rows"
)

// State is one shard's replicated state. Update is for one goroutine at a
// time; everything else may be called from any.
type State struct {
	store  *Store
	shard  uint16
	writes raftlog.Stopwatch
	gone   atomic.Bool  // the shard was dropped
	views  atomic.Int64 // how many are open

	head    atomic.Pointer[rows.Head] // replaced under mu
	durable uint64                    // what applied was at the last flush; guarded by store.mu

	mu sync.Mutex // serialises commits, and guards the rest
	// changes are those that the Pebble was not told yet; ahead says that it knows an
	// older head (see writeChanges).
	changes rows.Changes
	ahead   bool
}

// State opens the state of a shard. cluster and shard are written into a new
// state and compared with an old one's (PROTOCOL 4): ErrForeign. It fails with
// ErrDamaged where Damaged does. All calls for one shard return the same State.
func (s *Store) State(shard uint16, cluster string) (*State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.states[shard]
	if st == nil {
		if err := s.Damaged(shard); err != nil {
			return nil, err
		}
		st = &State{store: s, shard: shard}
		if err := st.load(cluster); err != nil {
			return nil, fmt.Errorf("open state of shard %d: %w", shard, err)
		}
	}
	if has := st.head.Load().Cluster; has != cluster {
		return nil, fmt.Errorf("open state of shard %d: %w (cluster %q, not %q)", shard, ErrForeign, has, cluster)
	}
	s.states[shard] = st
	return st, nil
}

// load reads the head from disk.
func (st *State) load(cluster string) error {
	h, err := st.store.large.Head(st.store.state, st.shard)
	if damaged(err) {
		return st.store.failRead("state", st.shard, err)
	}
	if err != nil {
		return err
	}
	if h == nil {
		// A new state says nothing on disk before its first batch.
		h = &rows.Head{Cluster: cluster}
	}
	st.head.Store(h)
	st.durable = h.Applied
	return nil
}

// Applied is the index and term of the last entry whose effects the state has;
// zeros while it is being restored.
func (st *State) Applied() (index, term uint64) {
	h := st.head.Load()
	return h.Applied, h.Term
}

// Chain is the running digest after the entry Applied.
func (st *State) Chain() [32]byte { return st.head.Load().Chain }

// Lineage tells the state from that of a restored backup; zeros in a state
// that began empty.
func (st *State) Lineage() [16]byte { return st.head.Load().Lineage }

// Restoring reports whether a Restore was begun and not finished.
func (st *State) Restoring() bool { return st.head.Load().Restoring }

// Oldest is how long the oldest commit under way has been waiting, in
// nanoseconds; 0 if none is (PROTOCOL 30).
func (st *State) Oldest() int64 { return int64(st.writes.Oldest()) }

// OldestRead is how long the oldest read of a file has been waiting, for whichever shard; 0 if none is.
func (st *State) OldestRead() time.Duration { return st.store.reads.Oldest() }

// Durable is the index that the state survives a crash with at least.
func (st *State) Durable() uint64 {
	st.store.mu.Lock()
	defer st.store.mu.Unlock()
	return st.durable
}

// DiskBytes estimates the size of the state's flushed rows, without values in bulk files.
func (st *State) DiskBytes() (int64, error) {
	from, to := rows.Span(st.shard)
	n, err := st.store.state.EstimateDiskUsage(from, to)
	return int64(n), err
}

// RaiseApplied sets applied to an index that has no effects, which Raft kept
// from the fold: a barrier, a no-op, a configuration (PROTOCOL 1). Lower
// indexes change nothing. The caller makes sure that every entry up to index
// that has effects was committed, and that none is between Update and Commit
// with an index below it.
func (st *State) RaiseApplied(index, term uint64) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	h := *st.head.Load()
	if index <= h.Applied || h.Restoring {
		return st.store.Err()
	}
	h.Applied, h.Term = index, term
	return st.advanceLocked(h)
}

// Get reads a key of the shard as it is now, for who reads no other with it; the value may
// be kept, and must not be changed.
func (st *State) Get(key []byte) ([]byte, bool) {
	defer st.store.large.Readers.Leave(st.store.large.Readers.Enter())
	st.mu.Lock()
	row, changed := st.changes.Get(key)
	st.mu.Unlock()
	if changed {
		return st.value(row)
	}
	return get(st.store, st.store.state, rows.Name(st.shard, rows.Shared, key))
}

// value is that of a row in memory; false if it was deleted. It panics as get does.
func (st *State) value(row []byte) ([]byte, bool) {
	if row == nil {
		return nil, false
	}
	v, err := st.store.large.Value(row)
	if err != nil {
		panic(st.store.failRead("state", st.shard, fmt.Errorf("read state: %w", err)))
	}
	return v, true
}

// snapshot is the state as it is now, and its head, which is nil in a new one.
func (st *State) snapshot() (*pebble.Snapshot, *rows.Head, error) {
	st.mu.Lock()
	_ = st.writeChangesLocked()
	snap, h := st.store.state.NewSnapshot(), st.head.Load()
	st.mu.Unlock()
	// What is in memory is not what a dead store shows, nor one from which the shard is gone.
	var err error
	if st.store.Err() != nil || st.gone.Load() {
		h, err = st.store.large.Head(snap, st.shard)
	}
	return snap, h, err
}

// get returns a value, which the caller may keep. It panics when the store cannot be read.
func get(s *Store, r pebble.Reader, key []byte) ([]byte, bool) {
	v, ok, err := s.large.Get(r, key)
	if err != nil {
		panic(s.failRead("state", rows.ShardOf(key), fmt.Errorf("read state: %w", err)))
	}
	return v, ok
}

// scan calls f for the keys of a kind in [lo, hi), without their prefix, until
// it returns false. It panics as get does.
func scan(s *Store, r pebble.Reader, from, to []byte, f func(key, value []byte) bool) {
	if err := s.large.Scan(r, from, to, f); err != nil {
		panic(s.failRead("state", rows.ShardOf(from), fmt.Errorf("read state: %w", err)))
	}
}
