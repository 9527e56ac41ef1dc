package recovery

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/store"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// oldShard is a replica from the old cluster.
type oldShard struct {
	id         uint16
	log        *raftlog.Log
	state      *store.State
	snapshots  *snapshot.Store
	truncation string // why the log appears truncated, if it does
}

// open opens the shard's log, state and snapshots.
func (o *oldShard) open(s *store.Store, cluster string) (err error) {
	o.log, err = s.Log(o.id)
	if err != nil {
		return err
	}
	o.state, err = s.State(o.id, cluster)
	if err != nil {
		return err
	}
	o.snapshots, err = s.Snapshots(o.id, o.state)
	return err
}

// openShard opens a shard of the old cluster, installs any pending snapshot, and checks the log against its
// high-water mark.
func openShard(s *store.Store, id uint16, cluster string) (*oldShard, error) {
	o := &oldShard{id: id}
	if err := o.open(s, cluster); err != nil {
		return nil, err
	}
	if err := o.restoreReceived(); err != nil {
		return nil, err
	}
	watermark, err := s.Mark(id)
	if err != nil {
		o.truncation = err.Error()
		return o, nil
	}
	index, term := o.lastEntry()
	if markTerm, markIndex := watermark.Value(); markTerm > term || (markTerm == term && markIndex > index) {
		o.truncation = fmt.Sprintf("entry %d of term %d had been synced to disk, but the log ends at entry %d of term %d", markIndex, markTerm, index, term)
	}
	return o, nil
}

// restoreReceived installs a snapshot that was received but not yet restored.
func (o *oldShard) restoreReceived() error {
	id, _, _, ok := o.snapshots.PendingRestore()
	if !ok {
		if o.state.Restoring() {
			return errors.New("this replica cannot be recovered: a snapshot installation was interrupted and the snapshot is missing; run the recovery on another surviving node")
		}
		return nil
	}
	_, r, err := o.snapshots.Open(id)
	if err != nil {
		return err
	}
	if err := errors.Join(o.state.Restore(r), r.Close()); err != nil {
		return err
	}
	return o.snapshots.MarkRestored(id)
}

// lastEntry returns the newest entry in the log or the state.
func (o *oldShard) lastEntry() (index, term uint64) {
	index, term = o.log.Tail()
	if applied, appliedTerm := o.state.Applied(); applied > index {
		return applied, appliedTerm
	}
	return index, term
}

// replayBatchBytes is the size in bytes at which a batch of updates is committed.
const replayBatchBytes = 4 << 20

// replay applies all log entries beyond the state and returns their number. Whether they were committed is
// unknown, but keeping unacknowledged mail is better than losing it.
func (o *oldShard) replay(m *control.Map) (count uint64, err error) {
	applied, _ := o.state.Applied()
	if snapshotIndex, _ := o.snapshots.LastIncluded(); applied < snapshotIndex {
		return 0, fmt.Errorf("this replica cannot be recovered: its data ends at Raft log entry %d, before its snapshot at entry %d; run the recovery on another surviving node", applied, snapshotIndex)
	}
	end, _ := o.log.Tail()
	if first, err := o.log.FirstIndex(); err != nil || (end > applied && first > applied+1) {
		return 0, errors.Join(err, fmt.Errorf("the Raft log is incomplete: it begins at entry %d, but the replica's data ends at entry %d", first, applied))
	}
	update := o.state.Update()
	defer func() { update.Discard() }()
	var l raft.Log
	for index := applied + 1; index <= end; index++ {
		if err := o.log.GetLog(index, &l); err != nil {
			return count, fmt.Errorf("cannot read Raft log entry %d: %w", index, err)
		}
		if l.Type == raft.LogCommand && len(l.Data) > 0 {
			if err := applyEntry(update, o.id, &l, m); err != nil {
				return count, err
			}
			count++
		}
		if update.Len() >= replayBatchBytes || index == end {
			update.Commit(l.Index, l.Term, o.state.RunningDigest())
			update = o.state.Update()
		}
	}
	return count, nil
}

// applyEntry applies one log entry as the shard's state machine would, and converts a panic to an error.
func applyEntry(u *store.Update, shard uint16, l *raft.Log, m *control.Map) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("cannot apply Raft log entry %d: %v", l.Index, r)
		}
	}()
	if shard == 0 {
		controller.Apply(u, u, l.Index, l.Data)
		return nil
	}
	if m.Skipped(shard, l.Index) {
		queue.SkipPoisonEntry(u, u, shard, l.Index, l.Term, l.Data)
		return nil
	}
	e, err := event.Decode(l.Data)
	if err != nil {
		return fmt.Errorf("cannot decode Raft log entry %d, which a newer version may have written: %w", l.Index, err)
	}
	state.Apply(u, u, l.Index, l.Term, e)
	return nil
}
