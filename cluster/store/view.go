package store

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/statedb"
)

// View is a consistent, read-only snapshot of a state. Close it promptly, because it keeps deleted data on
// disk. It may be read concurrently.
type View struct {
	store *Store
	state *State
	shard uint16
	snap  *pebble.Snapshot // nil if closed, or empty because of a restore
	head  statedb.Head
	epoch uint64 // see statedb.Readers

	cursorMu sync.Mutex // guards cursor
	cursor   statedb.Cursor
}

// View opens a view of the current state. During a Restore, or after an interrupted one, the view is empty and
// its applied index is 0.
func (st *State) View() *View {
	st.views.Add(1)
	epoch := st.store.db.Readers.Enter()
	snap, h, err := st.snapshot()
	v := &View{store: st.store, state: st, shard: st.shard, snap: snap, epoch: epoch}
	switch {
	case err != nil:
		panic(st.store.awaitFatal(st.store.fail(err)))
	case h == nil: // new
		h = &statedb.Head{Cluster: st.head.Load().Cluster}
	case h.Restoring:
		v.Close()
		h = &statedb.Head{Cluster: h.Cluster}
	}
	v.head = *h
	return v
}

// Get returns the value of a key. The value may be retained but not modified.
func (v *View) Get(key []byte) ([]byte, bool) {
	if v.snap == nil {
		return nil, false
	}
	v.cursorMu.Lock()
	defer v.cursorMu.Unlock()
	return mustGet(v.store, &v.cursor, v.snap, statedb.Key(v.shard, statedb.KindReplicated, key))
}

// Scan calls f for the keys in [lo, hi) in ascending order, until it returns false. A nil hi means the end of
// the shard.
func (v *View) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	if v.snap == nil {
		return
	}
	from, to := statedb.KeyBounds(v.shard, statedb.KindReplicated, lo, hi)
	mustScan(v.store, v.snap, from, to, f)
}

// Applied returns the view's applied index and term.
func (v *View) Applied() (index, term uint64) { return v.head.Applied, v.head.Term }

// header returns the header of the view's snapshot stream.
func (v *View) header() snapshot.Header {
	h := v.head
	return snapshot.Header{Cluster: h.Cluster, Shard: v.shard, StateID: h.StateID, Applied: h.Applied, Term: h.Term, Chain: h.Chain}
}

// WriteTo writes the view as a snapshot stream (package snapshot). Size returns its exact length in advance.
func (v *View) WriteTo(w io.Writer) (int64, error) {
	if v.snap == nil {
		return 0, fmt.Errorf("shard %d is unavailable while its data is being restored from a snapshot", v.shard)
	}
	out := snapshot.NewWriter(w, v.header())
	err := v.eachPair(nil, out.WritePair)
	n, closeErr := out.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil {
		return n, fmt.Errorf("cannot write a snapshot of shard %d: %w", v.shard, err)
	}
	return n, nil
}

// WriteFrames writes the stream's frames, without header or trailer, starting with the one whose first key is
// from. See package snapshot.
func (v *View) WriteFrames(w io.Writer, from []byte) error {
	if v.snap == nil {
		return fmt.Errorf("shard %d is unavailable while its data is being restored from a snapshot", v.shard)
	}
	out := snapshot.NewFrameWriter(w)
	if err := v.eachPair(from, out.WritePair); err != nil {
		return err
	}
	return out.Flush()
}

// eachPair calls f for each key and value, starting at from. It reads large values from disk, not from the
// cache.
func (v *View) eachPair(from []byte, f func(key, value []byte) error) error {
	return v.walk(from, func(it *pebble.Iterator) error {
		value, err := it.ValueAndErr()
		if ref, large := v.store.db.Ref(value); err == nil && large {
			value, err = v.store.db.Files.ReadFromDisk(ref)
		}
		if err != nil {
			return v.store.failRead("state", v.shard, fmt.Errorf("error reading the shard's data: %w", err))
		}
		return f(it.Key()[statedb.PrefixLen:], value)
	})
}

// Size returns the exact length of what WriteTo writes, without reading large values.
func (v *View) Size() (int64, error) {
	size := snapshot.NewSizer(v.header())
	err := v.walk(nil, func(it *pebble.Iterator) error {
		n, err := v.store.db.Length(it)
		size.Add(len(it.Key())-statedb.PrefixLen, n)
		return err
	})
	return size.Total(), err
}

// walk calls f with the iterator at each replicated key, starting at lo, until f fails.
func (v *View) walk(lo []byte, f func(*pebble.Iterator) error) (err error) {
	if v.snap == nil {
		return nil
	}
	from, to := statedb.KeyBounds(v.shard, statedb.KindReplicated, lo, nil)
	visitErr := statedb.Walk(v.snap, from, to, func(it *pebble.Iterator) bool {
		err = f(it)
		return err == nil
	})
	if visitErr != nil {
		err = errors.Join(err, v.store.failRead("state", v.shard, fmt.Errorf("error reading the shard's data: %w", visitErr)))
	}
	return err
}

// SHA256 returns the digest of the replicated pairs, excluding node-local keys. It equals the digest in the
// view's snapshot stream.
func (v *View) SHA256() [32]byte {
	d := snapshot.NewDigest()
	v.Scan(nil, nil, func(key, value []byte) bool {
		d.Add(key, value)
		return true
	})
	return d.Sum()
}

// Close releases the view. It is idempotent.
func (v *View) Close() {
	if v.snap == nil {
		return
	}
	_ = v.cursor.Close() // mustGet has reported its errors
	if err := v.snap.Close(); err != nil {
		_ = v.store.fail(fmt.Errorf("cannot close a read snapshot of the database: %w", err))
	}
	v.snap = nil
	v.store.db.Readers.Leave(v.epoch)
	v.state.views.Add(-1)
}
