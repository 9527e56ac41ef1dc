package store

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// State is one shard's replicated state. Only one goroutine at a time may use Update. All other methods are
// safe for concurrent use.
type State struct {
	store   *Store
	shard   uint16
	writes  raftlog.Stopwatch
	dropped atomic.Bool  // dropped is set by Store.Drop
	views   atomic.Int64 // number of open views

	head    atomic.Pointer[statedb.Head] // replaced under mu
	durable uint64                       // applied index at the last flush; guarded by store.mu

	spare atomic.Pointer[statedb.Writes] // the last update's emptied list, for the next one

	mu sync.Mutex // serializes commits and guards the fields below
	// changes are buffered and not yet in Pebble. ahead means that the head in Pebble is out of date; see
	// writeChanges.
	changes statedb.Changes
	ahead   bool
	// writeCount is the number of batches written to Pebble.
	writeCount uint64
}

// State opens a shard's state. A new state records cluster, and an existing one must match it or State fails
// with ErrForeign (PROTOCOL 4). It fails with ErrDamaged if Damaged does. All calls for one shard return the
// same State.
func (s *Store) State(shard uint16, cluster string) (*State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.states[shard]
	if st == nil {
		if err := s.Damaged(shard); err != nil {
			return nil, err
		}
		st = &State{store: s, shard: shard}
		if err := st.loadHead(cluster); err != nil {
			return nil, fmt.Errorf("cannot open the data of shard %d: %w", shard, err)
		}
	}
	if storedCluster := st.head.Load().Cluster; storedCluster != cluster {
		return nil, fmt.Errorf("cannot open the data of shard %d: %w: the data directory belongs to cluster %q, not %q",
			shard, ErrForeign, storedCluster, cluster)
	}
	s.states[shard] = st
	return st, nil
}

// loadHead reads the state's head from disk, or creates one for a new state.
func (st *State) loadHead(cluster string) error {
	h, err := st.store.db.Head(st.store.state, st.shard)
	if isCorruption(err) {
		return st.store.failRead("state", st.shard, err)
	}
	if err != nil {
		return err
	}
	if h == nil {
		// A new state has nothing on disk until its first batch.
		h = &statedb.Head{Cluster: cluster}
	}
	st.head.Store(h)
	st.durable = h.Applied
	return nil
}

// Applied returns the index and term of the last applied entry, or zeros during a restore.
func (st *State) Applied() (index, term uint64) {
	h := st.head.Load()
	return h.Applied, h.Term
}

// RunningDigest returns the running digest after the last applied entry.
func (st *State) RunningDigest() [32]byte { return st.head.Load().Chain }

// StateID returns the ID that distinguishes this state from other restores of a backup. It is zero for a state
// that started empty.
func (st *State) StateID() [16]byte { return st.head.Load().StateID }

// Restoring reports whether a Restore has started and not finished.
func (st *State) Restoring() bool { return st.head.Load().Restoring }

// OldestCommitNanos returns the age in nanoseconds of the oldest commit in progress, or 0 if there is none (PROTOCOL 30).
func (st *State) OldestCommitNanos() int64 { return int64(st.writes.Oldest()) }

// OldestRead returns the age of the oldest file read in progress for any shard, or 0 if there is none.
func (st *State) OldestRead() time.Duration { return st.store.reads.Oldest() }

// Durable returns an applied index that is guaranteed to survive a crash.
func (st *State) Durable() uint64 {
	st.store.mu.Lock()
	defer st.store.mu.Unlock()
	return st.durable
}

// DiskBytes estimates the size of the state's flushed rows, without values in bulk files.
func (st *State) DiskBytes() (int64, error) {
	from, to := statedb.ShardKeyRange(st.shard)
	n, err := st.store.state.EstimateDiskUsage(from, to)
	return int64(n), err
}

// RaiseApplied advances the applied index over entries that Raft does not pass to the state machine: barriers,
// no-ops and configurations (PROTOCOL 1). It ignores lower indexes. The caller must ensure that every entry
// with effects up to index has been committed, and that no Update for a lower index is open.
func (st *State) RaiseApplied(index, term uint64) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	h := *st.head.Load()
	if index <= h.Applied || h.Restoring {
		return st.store.Err()
	}
	h.Applied = index
	h.Term = term
	return st.advanceLocked(h)
}

// Get returns the current value of one key. Use a View to read several keys consistently. The value may be
// retained but not modified.
func (st *State) Get(key []byte) ([]byte, bool) {
	defer st.store.db.Readers.Leave(st.store.db.Readers.Enter())
	if row, changed, _ := st.bufferedRow(key); changed {
		return st.resolveRow(row)
	}
	return mustGet(st.store, new(statedb.Cursor), st.store.state, statedb.Key(st.shard, statedb.KindReplicated, key))
}

// bufferedRow returns the buffered change to a key, if there is one, and the state's writeCount at that moment.
func (st *State) bufferedRow(key []byte) (row []byte, changed bool, writeCount uint64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	row, changed = st.changes.Get(key)
	return row, changed, st.writeCount
}

// resolveRow returns the value of a buffered row, reading it from a bulk file if necessary, or false for a
// deleted row. It panics on a read error.
func (st *State) resolveRow(row []byte) ([]byte, bool) {
	if row == nil {
		return nil, false
	}
	v, err := st.store.db.Value(row)
	if err != nil {
		panic(st.store.awaitFatal(st.store.failRead("state", st.shard, fmt.Errorf("error reading the shard's data: %w", err))))
	}
	return v, true
}

// snapshot writes the buffered changes and returns a Pebble snapshot with its head. The head may be nil if
// none is on disk.
func (st *State) snapshot() (*pebble.Snapshot, *statedb.Head, error) {
	st.mu.Lock()
	_ = st.writeChangesLocked()
	snap := st.store.state.NewSnapshot()
	h := st.head.Load()
	st.mu.Unlock()
	// If the store is dead or the shard was dropped, the in-memory head may not match the snapshot.
	var err error
	if st.store.Err() != nil || st.dropped.Load() {
		h, err = st.store.db.Head(snap, st.shard)
	}
	return snap, h, err
}

// mustGet returns the value of a key, which the caller may retain. On a read error it fails the store and
// panics.
func mustGet(s *Store, c *statedb.Cursor, r pebble.Reader, key []byte) ([]byte, bool) {
	v, ok, err := c.Get(s.db, r, key)
	if err != nil {
		panic(s.awaitFatal(s.failRead("state", statedb.ShardOf(key), fmt.Errorf("error reading the shard's data: %w", err))))
	}
	return v, ok
}

// mustScan calls f for the keys in [from, to), without their prefix, until f returns false. It panics as
// mustGet does.
func mustScan(s *Store, r pebble.Reader, from, to []byte, f func(key, value []byte) bool) {
	if err := s.db.Scan(r, from, to, f); err != nil {
		panic(s.awaitFatal(s.failRead("state", statedb.ShardOf(from), fmt.Errorf("error reading the shard's data: %w", err))))
	}
}
