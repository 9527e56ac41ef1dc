package store

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/statedb"
)

// restoreBatchBytes is the approximate number of bytes committed at once.
const restoreBatchBytes = 1 << 20

// Restore durably replaces the state with a snapshot stream. It first syncs a "restoring" flag, and clears it
// last, together with the new applied index (PROTOCOL 3). A stream with the same state ID that is not ahead of
// the state is only verified, since the state already includes it.
//
// It fails with snapshot.ErrInvalidStream for a damaged stream and with ErrForeign for one of another shard. After an
// error past the header, the flag may remain set, and only another Restore clears it. No Update may be open.
func (st *State) Restore(r io.Reader) error {
	err := st.restore(snapshot.NewReader(r))
	if err == nil {
		return nil
	}
	if f, ok := r.(interface{ Name() string }); ok && errors.Is(err, snapshot.ErrInvalidStream) {
		err = fmt.Errorf("%w: %s: %w", ErrDamaged, f.Name(), err)
	}
	return fmt.Errorf("cannot restore shard %d: %w", st.shard, err)
}

// restore implements Restore.
func (st *State) restore(in *snapshot.Reader) error {
	h, err := in.Header()
	if err != nil {
		return err
	}
	if err := st.CheckOrigin(h); err != nil {
		return err
	}
	old := *st.head.Load()
	// The state already contains everything in the stream.
	if !old.Restoring && h.StateID == old.StateID && h.Applied <= old.Applied {
		if err := in.Verify(); err != nil {
			return err
		}
		return st.store.FlushState()
	}
	return st.replace(in, statedb.Head{Cluster: h.Cluster, StateID: h.StateID, Applied: h.Applied, Term: h.Term, Chain: h.Chain})
}

// replace replaces the state with the rest of the stream and sets its head to now.
func (st *State) replace(in *snapshot.Reader, head statedb.Head) error {
	if err := st.beginRestore(*st.head.Load()); err != nil {
		return err
	}
	if err := st.writePairs(in); err != nil {
		return err
	}
	return st.endRestore(head)
}

// CheckOrigin returns ErrForeign if the stream belongs to another shard or cluster.
func (st *State) CheckOrigin(h snapshot.Header) error {
	if cluster := st.head.Load().Cluster; h.Shard != st.shard || h.Cluster != cluster {
		return fmt.Errorf("%w: the snapshot belongs to shard %d of cluster %q, not to shard %d of cluster %q",
			ErrForeign, h.Shard, h.Cluster, st.shard, cluster)
	}
	return nil
}

// beginRestore durably empties the state and sets the restoring flag.
func (st *State) beginRestore(old statedb.Head) error {
	batch := st.store.state.NewBatch()
	err := statedb.SetRestoring(batch, st.shard, true)
	if err != nil {
		return errors.Join(err, batch.Close())
	}
	st.mu.Lock()
	err = st.commitLocked(batch, statedb.Head{Restoring: true, RestoreCount: old.RestoreCount + 1, Cluster: old.Cluster, StateID: old.StateID})
	st.mu.Unlock()
	if err != nil {
		return err
	}
	st.store.mu.Lock()
	st.durable = 0
	st.store.mu.Unlock()
	return st.store.FlushState()
}

// writePairs writes the stream's pairs to the state in batches.
func (st *State) writePairs(in *snapshot.Reader) error {
	var batch *pebble.Batch
	commit := func() error {
		if batch == nil {
			return nil
		}
		b := batch
		batch = nil
		if st.dropped.Load() {
			return errors.Join(raftlog.ErrDropped, b.Close())
		}
		return st.store.commit("restore the shard's data", b, pebble.NoSync)
	}
	err := in.ReadPairs(func(key, value []byte) error {
		if batch == nil {
			batch = st.store.state.NewBatchWithSize(restoreBatchBytes + len(value) + 4096)
		}
		if err := batch.Set(statedb.Key(st.shard, statedb.KindReplicated, key), value, nil); err != nil {
			return err
		}
		if batch.Len() < restoreBatchBytes {
			return nil
		}
		return commit()
	})
	if err != nil && batch != nil {
		return errors.Join(err, batch.Close())
	}
	return errors.Join(err, commit())
}

// endRestore durably clears the restoring flag and writes the new head.
func (st *State) endRestore(head statedb.Head) error {
	batch := st.store.state.NewBatch()
	if err := statedb.SetRestoring(batch, st.shard, false); err != nil {
		return errors.Join(err, batch.Close())
	}
	st.mu.Lock()
	head.RestoreCount = st.head.Load().RestoreCount
	err := st.commitLocked(batch, head)
	st.mu.Unlock()
	if err != nil {
		return err
	}
	return st.store.FlushState()
}
