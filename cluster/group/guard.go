package group

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
)

// errRolledBack means that the replica has fewer committed entries than it has acknowledged.
var errRolledBack = errors.New("this node's disk has been rolled back")

// rollbackAlertDuration is how long the metric reports a rollback, which the rebuild would otherwise soon hide.
const rollbackAlertDuration = time.Hour

// historyGuard implements transport.Guard for one open replica.
type historyGuard struct {
	r *replica
	// started is the replica's Raft instance. Requests may arrive while it is still nil.
	started *atomic.Pointer[raft.Raft]
	// storedTerm is the current term that was on disk when the replica was opened.
	storedTerm uint64
}

var _ transport.Guard = historyGuard{}

// CheckRequest implements transport.Guard. It stops the replica if the leader's entries contradict its own.
// That needs no cooperation from the leader.
func (d historyGuard) CheckRequest(rpc raft.RPC) error {
	g := d.r.g
	if err := g.disqualification(); err != nil {
		return err
	}
	var leader []byte
	var term uint64
	var conflict error
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		leader = req.ID
		term = req.Term
		conflict = g.checkAppend(req)
	case *raft.InstallSnapshotRequest:
		leader = req.ID
		term = req.Term
		conflict = g.history.Check(EntryID{Index: req.LastLogIndex, Term: req.LastLogTerm})
	}
	// A deposed leader may lack committed entries. The terms are read last, so that they cover what was compared.
	if conflict == nil || term < max(d.storedTerm, raftTerm(d.started.Load()), g.history.Committed().Term) {
		return nil
	}
	g.disqualify(divergenceError(raft.ServerID(leader), conflict))
	return g.disqualification()
}

// checkAppend returns an error if an append contradicts this replica's history. Otherwise it records what the
// append shows of the leader, whose commit index is never beyond its synced entries.
func (g *Group) checkAppend(req *raft.AppendEntriesRequest) error {
	if req.PrevLogEntry == 0 && len(req.Entries) == 0 { // a heartbeat
		return nil
	}
	if err := g.history.Check(EntryID{Index: req.PrevLogEntry, Term: req.PrevLogTerm}); err != nil {
		return err
	}
	known := max(g.history.LastStoredIndex(), g.history.Committed().Index)
	for _, l := range req.Entries {
		if l.Index > known {
			break
		}
		if err := g.history.Check(entryIDOf(l)); err != nil {
			return err
		}
	}
	g.peerHistories.RecordStored(raft.ServerID(req.ID), req.LeaderCommitIndex)
	return nil
}

// MayVote implements transport.Guard. It refuses a candidate whose history conflicts with ours, or whose log
// ends before the last entry known to be committed. The latter can win only with the vote of a
// replica that has been rolled back, so refusing it never delays a legitimate election.
func (d historyGuard) MayVote(candidate raft.ServerID, index, term uint64) bool {
	g := d.r.g
	committed := g.peerHistories.LastCommitted(g.history.Committed())
	end := logPosition{Term: term, Index: index}
	return !g.peerHistories.Conflicts(candidate) && end.Compare(logPosition{Term: committed.Term, Index: committed.Index}) >= 0
}

// BeforeSend implements transport.Guard. It compares histories with the peer, unless they agreed recently. A
// snapshot overwrites the peer's data, so it always needs a comparison.
func (d historyGuard) BeforeSend(peer raft.ServerID, snapshot bool) error {
	g := d.r.g
	if !snapshot && g.peerHistories.Agrees(peer) {
		return nil
	}
	if err := d.r.compareBeforeSend(peer); err != nil {
		return fmt.Errorf("cannot compare Raft logs with %s: %w", peer, err)
	}
	if g.peerHistories.Conflicts(peer) {
		return fmt.Errorf("the Raft log of %s contradicts this replica's", peer)
	}
	return g.disqualification()
}

// AfterAppend implements transport.Guard. A follower that may have restarted, or that has lost entries, is
// compared again before it gets more.
func (d historyGuard) AfterAppend(peer raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	histories := &d.r.g.peerHistories
	switch {
	case resp != nil && resp.Success:
		histories.RecordStored(peer, args.LeaderCommitIndex) // which is never beyond the append's last entry
		histories.Extend(peer)
	case resp == nil || resp.LastLog < histories.Stored(peer):
		histories.Expire(peer)
	}
}

// divergenceError returns the reason for stopping a replica whose history conflicts with a peer's.
func divergenceError(peer raft.ServerID, conflict error) error {
	return fmt.Errorf("%w, probably because disks were restored from snapshots (compared with %s, %w). It may hold the only copy of some messages. "+
		`If several nodes were rolled back, follow "VM snapshots and file-level backups" in docs/backup.md. `+
		"Otherwise run quorumta cluster rejoin",
		ErrDiverged, peer, conflict)
}

// rollbackError returns the reason for stopping a replica that a peer has seen with more entries than it has.
func rollbackError(peer raft.ServerID, acknowledged, stored uint64) error {
	return fmt.Errorf("%w: the Raft log ends at entry %d, although %s has seen it reach entry %d: %w", errRolledBack, stored, peer, acknowledged, errRejoin)
}

// disqualify stops the replica. From now on it responds to no Raft request, even before it has closed.
func (g *Group) disqualify(reason error) {
	if g.disqualified.CompareAndSwap(nil, &reason) {
		g.Stop(reason)
	}
}

// disqualification returns the reason passed to disqualify, or nil.
func (g *Group) disqualification() error {
	if reason := g.disqualified.Load(); reason != nil {
		return *reason
	}
	return nil
}

// reportDisqualified has the node record that the replica has diverged or was rolled back, and sets the
// metrics. It ignores other reasons for stopping.
func (g *Group) reportDisqualified(reason error) {
	switch {
	case errors.Is(reason, ErrDiverged):
		g.metrics.setDiverged(true)
	case errors.Is(reason, errRolledBack):
		g.metrics.setRolledBack(true)
		time.AfterFunc(rollbackAlertDuration, func() { g.metrics.setRolledBack(false) })
	default:
		return
	}
	if g.o.OnDisqualified != nil {
		g.o.OnDisqualified(reason)
	}
}
