package group

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/raftlog"
)

// Snapshot implements raft.FSM.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.failed.Load() {
		return nil, errors.New("cannot take a snapshot because this node's replica of the shard has stopped")
	}
	return metadataSnapshot{f}, nil
}

// Restore implements raft.FSM. It replaces the state with a snapshot received from another member.
func (f *FSM) Restore(r io.ReadCloser) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.NotifyRestored()
	if err := f.o.State.Restore(r); err != nil {
		err = wrapRestoreError(fmt.Errorf("cannot restore a received snapshot: %w", err))
		f.fail(err)
		return err
	}
	// The snapshot's data is no longer needed, and is as large as the state.
	if labels, err := f.o.Snapshots.List(); err == nil && len(labels) > 0 {
		if err := f.o.Snapshots.MarkRestored(labels[0].ID); err != nil {
			f.log.Warn("failed to remove a restored snapshot; it will be removed at the next start", "err", err)
		}
	}
	return nil
}

// NotifyRestored notifies the machine that its state has been replaced. No entry may be applied during the call.
func (f *FSM) NotifyRestored() {
	if f.o.Machine != nil {
		f.o.Machine.Restored()
	}
}

// wrapRestoreError wraps a restore error in store.ErrDamaged, unless it is already one of the store's sentinel
// errors. A retry would not help: the snapshot is corrupt or missing, and the old state may be gone too.
func wrapRestoreError(err error) error {
	for _, other := range []error{store.ErrDamaged, store.ErrFailed, raftlog.ErrDropped, store.ErrForeign} {
		if errors.Is(err, other) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", store.ErrDamaged, err)
}

// metadataSnapshot is a local snapshot. It has no data, because the state itself is durable.
type metadataSnapshot struct{ fsm *FSM }

// Persist implements raft.FSMSnapshot. After a barrier or no-op, the snapshot's index can exceed the applied
// index, which is therefore raised first (PROTOCOL 1). The state must be durable before the log is compacted.
func (m metadataSnapshot) Persist(sink raft.SnapshotSink) error {
	s, ok := sink.(positionedSink)
	if !ok {
		return fmt.Errorf("internal error: cannot save a snapshot: its destination (type %T) has no snapshot metadata", sink)
	}
	index, term := s.LastIncluded()
	m.fsm.mu.Lock()
	err := m.fsm.o.State.RaiseApplied(index, term)
	m.fsm.mu.Unlock()
	if err != nil {
		return err
	}
	return m.fsm.o.Flush()
}

// Release implements raft.FSMSnapshot.
func (metadataSnapshot) Release() {}
