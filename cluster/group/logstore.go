package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// logPosition identifies a log entry. Positions are ordered by term, then index.
type logPosition struct{ Term, Index uint64 }

// Compare returns -1, 0 or +1 if p is before, equal to or after q.
func (p logPosition) Compare(q logPosition) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// Max returns the later of p and q.
func (p logPosition) Max(q logPosition) logPosition {
	if p.Compare(q) < 0 {
		return q
	}
	return p
}

// highWaterPosition returns the position of a high-water mark.
func highWaterPosition(m highWaterMark) logPosition {
	term, index := m.Value()
	return logPosition{Term: term, Index: index}
}

// shardLog is a shard's log.
type shardLog interface {
	raft.MonotonicLogStore
	raft.LogStore
	// StoreAsync appends entries that are readable when it returns, and calls done once they are synced.
	StoreAsync(logs []*raft.Log, done func()) error
	// Tail returns the position of the last entry, or zeros if the log is empty.
	Tail() (index, term uint64)
}

// highWaterMark is the shard's high-water mark (PROTOCOL 7).
type highWaterMark interface {
	// Raise records asynchronously that the log has been synced up to the position.
	Raise(term, index uint64)
	// Lower durably moves the mark back to an earlier position.
	Lower(term, index uint64) error
	// Value returns the mark's position.
	Value() (term, index uint64)
}

// snapshotPositioner provides the position of the newest snapshot.
type snapshotPositioner interface {
	LastIncluded() (index, term uint64)
}

// guardedLogStore wraps a shard's log for Raft. It maintains the high-water mark, and retains the entry at the
// snapshot's index, which shows at the next start that the log continues from the snapshot.
//
// It maintains the high-water mark, retains the entry at the newest snapshot, and lets a leader sync its log while
// it replicates. Entries are appended only by Raft's main loop.
type guardedLogStore struct {
	shardLog
	Mark      highWaterMark
	Snapshots snapshotPositioner
	// BeforeStore is called before entries are stored.
	BeforeStore func() error
	// OnStored is called with the index of the last entry after a leader has stored entries. It may be nil.
	OnStored func(lastIndex uint64)
	// OnSnapshotInstalled is called when a snapshot was installed over a log that extended beyond it or had a different
	// entry there. Raft then still assumes that the deleted entries exist (hashicorp/raft#697), so the
	// follower rejects what follows the snapshot, and the leader resends the snapshot in a tight loop.
	OnSnapshotInstalled func()
	// RejectAppends reports whether the replica should reject entries because its disk is nearly full. Nil means
	// never.
	RejectAppends func() bool
	// FirstNeeded returns the first entry to retain for other replicas. If it is nil, Raft's own retention is
	// sufficient.
	FirstNeeded func() uint64
	// IsLeader reports whether the replica is the leader. It is called on every append.
	IsLeader func() bool
	// LastApplied returns the last entry applied to the state. A follower never rereads entries up to it, and calls
	// Uncache to evict them from memory.
	LastApplied func() (index, term uint64)
	Uncache     func(index uint64)

	// replacingTail is set after entries have been truncated from the end, until their replacements are stored. It
	// is owned by Raft's main loop.
	replacingTail bool
}

var _ raft.MonotonicLogStore = (*guardedLogStore)(nil)

// errLowDiskSpace means that the replica accepts no entries until its disk has free space. It falls behind as if it
// were down, and catches up later.
var errLowDiskSpace = errors.New("the disk is nearly full, so this replica has stopped storing new Raft log entries; free some disk space on its node")

// StoreLog implements raft.guardedLogStore.
func (j *guardedLogStore) StoreLog(log *raft.Log) error { return j.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. A leader syncs its entries while they are being sent to the followers,
// so that a commit waits for one sync instead of two. Raft counts the leader toward the quorum at once, but
// that has no effect before the sync completes: until then nothing is applied, and no follower learns of the
// commit. (Section 10.2.1 of the Raft dissertation counts the leader only after the sync.)
//
// Entries that replace truncated ones are stored even if the disk is nearly full. Until then Raft assumes that
// the truncated entries still exist, and after an error it would reject everything that follows.
func (j *guardedLogStore) StoreLogs(logs []*raft.Log) error {
	if err := j.BeforeStore(); err != nil {
		return fmt.Errorf("cannot mark the new replica as initialized on disk: %w", err)
	}
	isLeader := j.IsLeader()
	if !isLeader && !j.replacingTail && j.pausedForSpace() {
		return errLowDiskSpace
	}
	tail := logs[len(logs)-1]
	if isLeader && j.OnStored != nil {
		defer j.OnStored(tail.Index)
	}
	synced := func() { j.Mark.Raise(tail.Term, tail.Index) }
	if isLeader && !slices.ContainsFunc(logs, needsImmediateSync) {
		return j.shardLog.StoreAsync(logs, synced)
	}
	if err := j.shardLog.StoreLogs(logs); err != nil {
		return err
	}
	j.replacingTail = false
	synced()
	if !isLeader {
		applied, _ := j.LastApplied()
		j.Uncache(applied)
	}
	return nil
}

// pausedForSpace reports whether entries must be rejected because the disk is nearly full.
func (j *guardedLogStore) pausedForSpace() bool { return j.RejectAppends != nil && j.RejectAppends() }

// needsImmediateSync reports whether Raft itself acts on the entry, which must therefore be synced first.
func needsImmediateSync(log *raft.Log) bool { return log.Type != raft.LogCommand }

// DeleteRange implements raft.LogStore. When compacting a prefix, it retains the entry at the snapshot's index and
// those that other replicas need. When deleting up to the end of the log, it first lowers the high-water mark, and
// calls OnSnapshotInstalled if a snapshot has replaced a longer or conflicting log.
func (j *guardedLogStore) DeleteRange(lo, hi uint64) error {
	snapshotIndex, snapshotTerm := j.Snapshots.LastIncluded()
	last, lastTerm := j.Tail()
	if hi < last {
		if j.FirstNeeded != nil {
			hi = min(hi, max(j.FirstNeeded(), 1)-1)
		}
		hi = min(hi, snapshotIndex-1)
		if snapshotIndex == 0 || hi < lo {
			return nil
		}
		return j.shardLog.DeleteRange(lo, hi)
	}
	if lo > snapshotIndex { // a leader's entries will replace these
		if j.pausedForSpace() {
			return errLowDiskSpace
		}
		j.replacingTail = true
	}
	remains := logPosition{snapshotTerm, snapshotIndex}
	var before raft.Log
	if err := j.GetLog(lo-1, &before); err == nil {
		remains = remains.Max(logPosition{before.Term, before.Index})
	}
	if remains.Compare(highWaterPosition(j.Mark)) < 0 {
		if err := j.Mark.Lower(remains.Term, remains.Index); err != nil {
			return fmt.Errorf("cannot truncate the Raft log: %w", err)
		}
	}
	err := j.shardLog.DeleteRange(lo, hi)
	if lo <= snapshotIndex && (snapshotIndex < last || (snapshotIndex == last && snapshotTerm != lastTerm)) {
		j.OnSnapshotInstalled()
	}
	return err
}
