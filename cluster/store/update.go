package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/rows"
)

// Ref says where the data of a log's entry are kept.
type Ref = rows.Ref

// Update is one batch of effects: it reads its own writes. It is used by one
// goroutine and ends with Commit or Discard.
type Update struct {
	state   *State
	changes rows.Changes
	// batch has the changes from when they are scanned, or deleted in a range; nil
	// before.
	batch *pebble.Batch
	refs  rows.References // of batch
	data  *rows.Data      // of the entry at hand; nil: not known
	epoch uint64          // see rows.Readers
	ended bool
}

// Update begins a batch.
func (st *State) Update() *Update { return &Update{state: st, epoch: st.store.large.Readers.Enter()} }

// From says that values are made of an entry's data from now on, which must not be
// changed, and where those are kept: zeros if they are not. What is Set of them is not
// written again.
func (u *Update) From(data []byte, at Ref) { u.data = &rows.Data{Bytes: data, At: at} }

// Get reads a key of the shard; the value may be kept, and must not be changed.
func (u *Update) Get(key []byte) ([]byte, bool) {
	if u.batch != nil {
		return get(u.state.store, u.batch, rows.Name(u.state.shard, rows.Shared, key))
	}
	if row, changed := u.changes.Get(key); changed {
		return u.state.value(row)
	}
	return u.state.Get(key)
}

// Scan reads the keys in [lo, hi), ascending; a nil hi stands for the end of
// the shard. f sees what the batch was when Scan was called and may change it.
func (u *Update) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	from, to := rows.Bounds(u.state.shard, rows.Shared, lo, hi)
	scan(u.state.store, u.indexed(), from, to, f)
}

// Set sets a key.
func (u *Update) Set(key, value []byte) { u.set(key, value, false) }

// Insert sets a key that the state does not have. Where it is deleted soon the disk never
// hears of it.
func (u *Update) Insert(key, value []byte) { u.set(key, value, true) }

func (u *Update) set(key, value []byte, fresh bool) {
	if u.batch == nil {
		u.changes.Set(key, value, fresh, u.data)
		return
	}
	value = u.refs.Row(u.state.store.large, key, value, u.data)
	u.must(u.batch.Set(rows.Name(u.state.shard, rows.Shared, key), value, nil))
}

// Delete deletes a key.
func (u *Update) Delete(key []byte) {
	if u.batch == nil {
		u.changes.Delete(key)
		return
	}
	u.must(u.batch.Delete(rows.Name(u.state.shard, rows.Shared, key), nil))
}

// DeleteRange deletes the keys in [lo, hi); a nil hi stands for the end of the
// shard.
func (u *Update) DeleteRange(lo, hi []byte) {
	from, to := rows.Bounds(u.state.shard, rows.Shared, lo, hi)
	if bytes.Compare(from, to) < 0 {
		u.must(u.indexed().DeleteRange(from, to, nil))
	}
}

// indexed has the changes in a batch from now on, over a Pebble that knows all others.
func (u *Update) indexed() *pebble.Batch {
	if u.batch == nil {
		_ = u.state.writeChanges() // what a dead store shows comes to nothing
		u.batch = u.state.store.state.NewIndexedBatch()
		u.must(u.changes.Write(u.state.store.large, u.batch, u.state.shard, &u.refs))
	}
	return u.batch
}

// must stops on what a batch in memory cannot fail with.
func (u *Update) must(err error) {
	if err != nil {
		panic(u.state.store.fail(fmt.Errorf("write state: %w", err)))
	}
}

// Len is about the bytes of the batch: one that grows beyond a few MiB should
// be committed.
func (u *Update) Len() int {
	if u.batch != nil {
		return u.batch.Len()
	}
	return u.changes.Size()
}

// Commit makes the batch visible together with the applied index and term and
// the running digest (PROTOCOL 23): chain is the digest after the last entry.
// On a dead store, or when the shard was dropped, it has no effect. It panics when the
// index goes back, for then the caller does not apply in log order.
func (u *Update) Commit(index, term uint64, chain [32]byte) {
	st := u.state
	st.mu.Lock()
	defer st.mu.Unlock()
	h := *st.head.Load()
	if index < h.Applied {
		panic(fmt.Sprintf("store: shard %d: entry %d is committed after %d", st.shard, index, h.Applied))
	}
	h.Applied, h.Term, h.Chain = index, term, chain
	u.end()
	// Errors need no answer: a dead store acknowledges no entry, and the log has this one.
	if batch := u.batch; batch != nil {
		u.must(u.refs.Write(batch, st.shard, index))
		u.batch = nil
		_ = st.commitLocked(batch, h)
		return
	}
	if st.advanceLocked(h) == nil {
		st.changes.Append(&u.changes)
	}
	st.changes.Release(st.store.large.Files)
	st.changes.Shed(st.store.large, st.store.o.MemoryBytes/heldShare/max(st.store.logCount.Load(), 1))
	if st.changes.Full() {
		_ = st.writeChangesLocked()
	}
}

// Discard gives the batch up; after Commit it does nothing.
func (u *Update) Discard() {
	if u.batch != nil {
		_ = u.batch.Close()
		u.batch = nil
	}
	u.end()
}

func (u *Update) end() {
	if !u.ended {
		u.ended = true
		u.state.store.large.Readers.Leave(u.epoch)
	}
}

// advanceLocked gives the state another head, which the Pebble hears of later.
func (st *State) advanceLocked(h rows.Head) error {
	if st.gone.Load() {
		return fmt.Errorf("shard %d: %w", st.shard, ErrDropped)
	}
	if err := st.store.Err(); err != nil {
		return err
	}
	st.head.Store(&h)
	st.ahead = true
	return nil
}

// writeChanges tells the Pebble what it was not told yet. Updates leave their changes in memory
// for a while: most rows of mail that leaves at once go as they have come, and were half of
// what a fold costs. Whoever reads the Pebble, or flushes it, calls this before; a crash
// takes no more than what the Pebble has not flushed either.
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
	var refs rows.References
	err := st.changes.Write(st.store.large, batch, st.shard, &refs)
	if err == nil {
		err = refs.Write(batch, st.shard, h.Applied)
	}
	if err != nil {
		return errors.Join(st.store.fail(fmt.Errorf("write state: %w", err)), batch.Close())
	}
	if err := st.writeLocked(batch, h); err != nil {
		return err
	}
	st.changes.Clear()
	st.ahead = false
	return nil
}

// commitLocked commits a batch together with the head that it leads to.
func (st *State) commitLocked(batch *pebble.Batch, h rows.Head) error {
	if err := st.writeChangesLocked(); err != nil {
		return errors.Join(err, batch.Close())
	}
	if err := st.writeLocked(batch, h); err != nil {
		return err
	}
	st.head.Store(&h)
	return nil
}

// writeLocked writes a batch and the head into the Pebble.
func (st *State) writeLocked(batch *pebble.Batch, h rows.Head) error {
	defer st.writes.Start()()
	if st.gone.Load() {
		return errors.Join(fmt.Errorf("shard %d: %w", st.shard, ErrDropped), batch.Close())
	}
	if err := h.Write(batch, st.shard); err != nil {
		return errors.Join(st.store.fail(fmt.Errorf("write state: %w", err)), batch.Close())
	}
	return st.store.commit("write state", batch, pebble.NoSync)
}
