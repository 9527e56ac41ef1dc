package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// Update is a batch of changes to a State, which reads its own writes. It is used by one goroutine and ends
// with Commit or Discard.
type Update struct {
	state *State
	// changes holds what was written before the last Get, and writes what was written since.
	changes statedb.Changes
	writes  statedb.Writes
	// batch replaces both after the first Scan or DeleteRange. It is nil before that.
	batch *pebble.Batch
	refs  statedb.References // bulk file references in batch
	data  *statedb.EntryData // data of the entry being applied; nil if unknown
	epoch uint64             // see statedb.Readers
	ended bool
	// cursor reads the rows that are in Pebble. It is current while the state has this writeCount.
	cursor     statedb.Cursor
	writeCount uint64
}

// Update starts a batch of changes.
func (st *State) Update() *Update {
	u := &Update{state: st, epoch: st.store.db.Readers.Enter()}
	if spare := st.spare.Swap(nil); spare != nil {
		u.writes = *spare
	}
	return u
}

// SetEntryData declares that subsequent values may be slices of data, the entry stored at the bulk file location at
// (zero if none). Large slices are then stored by reference instead of being written again. data must not be
// modified.
func (u *Update) SetEntryData(data []byte, ref statedb.Ref) {
	u.data = &statedb.EntryData{Bytes: data, Ref: ref}
}

// Get returns the value of a key. The value may be retained but not modified.
func (u *Update) Get(key []byte) ([]byte, bool) {
	if u.batch != nil {
		return mustGet(u.state.store, new(statedb.Cursor), u.batch, statedb.Key(u.state.shard, statedb.KindReplicated, key))
	}
	u.writes.MoveTo(&u.changes)
	if row, changed := u.changes.Get(key); changed {
		return u.state.resolveRow(row)
	}
	st := u.state
	row, changed, writeCount := st.bufferedRow(key)
	if changed {
		return st.resolveRow(row)
	}
	if writeCount != u.writeCount {
		_ = u.cursor.Close() // mustGet has reported its errors
		u.writeCount = writeCount
	}
	return mustGet(st.store, &u.cursor, st.store.state, statedb.Key(st.shard, statedb.KindReplicated, key))
}

// Scan calls f for the keys in [lo, hi) in ascending order. A nil hi means the end of the shard. f sees the
// batch as it was when Scan was called, and may modify it.
func (u *Update) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	from, to := statedb.KeyBounds(u.state.shard, statedb.KindReplicated, lo, hi)
	mustScan(u.state.store, u.indexedBatch(), from, to, f)
}

// Set sets the value of a key.
func (u *Update) Set(key, value []byte) { u.set(key, value, false) }

// Insert sets a key that must not exist. If it is deleted soon, it is never written to disk.
func (u *Update) Insert(key, value []byte) { u.set(key, value, true) }

// set implements Set and, if isNew is true, Insert.
func (u *Update) set(key, value []byte, isNew bool) {
	if u.batch == nil {
		u.writes.Set(key, value, isNew, u.data)
		return
	}
	value = u.refs.Row(u.state.store.db, key, value, u.data)
	u.must(u.batch.Set(statedb.Key(u.state.shard, statedb.KindReplicated, key), value, nil))
}

// Delete deletes a key.
func (u *Update) Delete(key []byte) {
	if u.batch == nil {
		u.writes.Delete(key)
		return
	}
	u.must(u.batch.Delete(statedb.Key(u.state.shard, statedb.KindReplicated, key), nil))
}

// DeleteRange deletes the keys in [lo, hi). A nil hi means the end of the shard.
func (u *Update) DeleteRange(lo, hi []byte) {
	from, to := statedb.KeyBounds(u.state.shard, statedb.KindReplicated, lo, hi)
	if bytes.Compare(from, to) < 0 {
		u.must(u.indexedBatch().DeleteRange(from, to, nil))
	}
}

// indexedBatch returns the update's indexed Pebble batch. The first call writes the state's buffered changes
// to Pebble and moves the update's changes into the batch.
func (u *Update) indexedBatch() *pebble.Batch {
	if u.batch == nil {
		_ = u.state.writeChanges() // if the store is dead, the update has no effect anyway
		u.batch = u.state.store.state.NewIndexedBatch()
		u.writes.MoveTo(&u.changes)
		u.must(u.changes.Write(u.state.store.db, u.batch, u.state.shard, &u.refs))
	}
	return u.batch
}

// must fails the store and panics on err, which an in-memory batch should never return.
func (u *Update) must(err error) {
	if err != nil {
		panic(u.state.store.awaitFatal(u.state.store.fail(fmt.Errorf("error writing the shard's data: %w", err))))
	}
}

// Len returns the approximate size of the batch in bytes. A batch of more than a few MiB should be committed.
func (u *Update) Len() int {
	if u.batch != nil {
		return u.batch.Len()
	}
	return u.changes.Size() + u.writes.Size()
}

// Commit makes the batch visible atomically with the applied index and term and with chain, the running digest
// after the last entry (PROTOCOL 23). It has no effect if the store is dead or the shard was dropped. It
// panics if the index decreases, since entries must be applied in log order.
func (u *Update) Commit(index, term uint64, chain [32]byte) {
	st := u.state
	st.mu.Lock()
	defer st.mu.Unlock()
	h := *st.head.Load()
	if index < h.Applied {
		panic(fmt.Sprintf("internal error: shard %d applied log entry %d after entry %d", st.shard, index, h.Applied))
	}
	h.Applied = index
	h.Term = term
	h.Chain = chain
	u.end()
	// Errors can be ignored: a dead store acknowledges no entries, and this one is in the log.
	if batch := u.batch; batch != nil {
		u.must(u.refs.Write(batch, st.shard, index))
		u.batch = nil
		_ = st.commitLocked(batch, h)
		return
	}
	if st.advanceLocked(h) == nil {
		st.changes.Append(&u.changes)
		u.writes.MoveTo(&st.changes)
		st.spare.Store(new(u.writes))
	}
	st.changes.EvictUnused(st.store.db.Files)
	st.changes.FreeEntryData(st.store.db, st.store.o.MemoryBytes/heldDivisor/max(st.store.logCount.Load(), 1))
	if st.changes.Full() {
		_ = st.writeChangesLocked()
	}
}

// Discard abandons the batch. After Commit it does nothing.
func (u *Update) Discard() {
	if u.batch != nil {
		_ = u.batch.Close()
		u.batch = nil
	}
	u.end()
}

// end deregisters the update as a reader of bulk files. It is idempotent.
func (u *Update) end() {
	if !u.ended {
		u.ended = true
		_ = u.cursor.Close() // mustGet has reported its errors
		u.state.store.db.Readers.Leave(u.epoch)
	}
}

// advanceLocked replaces the state's head in memory. It is written to Pebble later.
func (st *State) advanceLocked(h statedb.Head) error {
	if st.dropped.Load() {
		return fmt.Errorf("shard %d: %w", st.shard, raftlog.ErrDropped)
	}
	if err := st.store.Err(); err != nil {
		return err
	}
	st.head.Store(&h)
	st.ahead = true
	return nil
}

// writeChanges writes the buffered changes and the head to Pebble. Updates are buffered because most rows of
// promptly delivered mail are soon deleted again, and writing them was half the cost of applying. It must
// precede any snapshot, scan or flush of the database. In a crash, buffered changes are no worse than Pebble's
// unflushed ones.
func (st *State) writeChanges() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.writeChangesLocked()
}

func (st *State) writeChangesLocked() error {
	if !st.ahead {
		return nil
	}
	h := *st.head.Load()
	batch := st.store.state.NewBatchWithSize(st.changes.Size())
	var refs statedb.References
	err := st.changes.Write(st.store.db, batch, st.shard, &refs)
	if err == nil {
		err = refs.Write(batch, st.shard, h.Applied)
	}
	if err != nil {
		return errors.Join(st.store.fail(fmt.Errorf("error writing the shard's data: %w", err)), batch.Close())
	}
	if err := st.writeLocked(batch, h); err != nil {
		return err
	}
	st.changes.Clear()
	st.ahead = false
	return nil
}

// commitLocked writes the buffered changes, commits batch together with the head h, and makes h current.
func (st *State) commitLocked(batch *pebble.Batch, h statedb.Head) error {
	if err := st.writeChangesLocked(); err != nil {
		return errors.Join(err, batch.Close())
	}
	if err := st.writeLocked(batch, h); err != nil {
		return err
	}
	st.head.Store(&h)
	return nil
}

// writeLocked adds the head to batch and commits it without a sync.
func (st *State) writeLocked(batch *pebble.Batch, h statedb.Head) error {
	defer st.writes.Start()()
	if st.dropped.Load() {
		return errors.Join(fmt.Errorf("shard %d: %w", st.shard, raftlog.ErrDropped), batch.Close())
	}
	if err := h.Write(batch, st.shard); err != nil {
		return errors.Join(st.store.fail(fmt.Errorf("error writing the shard's data: %w", err)), batch.Close())
	}
	st.writeCount++
	return st.store.commit("write the shard's data", batch, pebble.NoSync)
}
