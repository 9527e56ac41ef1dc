package group

import (
	"errors"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Status is the state of a group as this node knows it.
type Status struct {
	Leader    raft.ServerID // "" while there is none
	Term      uint64
	Commit    uint64
	Applied   uint64
	LastIndex uint64
	// Voters and Nonvoters are the members of the newest configuration in this
	// replica's log, which may not be committed.
	Voters, Nonvoters []raft.ServerID
	// IsLeader is set if this node is the active leader.
	IsLeader bool
	// Heartbeat is how long this replica waits for an unresponsive leader or, on the leader, the timeout
	// requested from the followers.
	Heartbeat time.Duration
	// Contacts records when each follower last accepted an append from this replica.
	Contacts map[raft.ServerID]time.Time
	// StrandedVoters lists the voters that need entries that this replica, a witness, has already discarded.
	StrandedVoters []raft.ServerID
	// StopReason is the reason why the replica has stopped, or "" while it runs.
	StopReason string
	// PoisonIndex is the index of the entry that stopped the replica by panicking, or 0.
	PoisonIndex uint64
}

// Status returns the group's current state.
func (g *Group) Status() Status {
	r, err := g.replica()
	if err != nil {
		applied, _ := g.o.State.Applied()
		// A restored state can be ahead of the log. Witnesses compact their logs up to this
		// index, so it must not exceed the index from which replication will resume.
		last, _ := g.o.Entries.Tail()
		snapshotIndex, _ := g.o.Snapshots.LastIncluded()
		s := Status{Applied: min(applied, max(last, snapshotIndex))}
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.stopErr != nil {
			s.StopReason = g.stopErr.Error()
		}
		if poison, ok := errors.AsType[*EntryPanicError](g.stopErr); ok {
			s.PoisonIndex = poison.Index
		}
		return s
	}
	_, leader := r.raft.LeaderWithID()
	voters, nonvoters := splitVoters(r.latestServers())
	return Status{
		Leader:         leader,
		Term:           r.raft.CurrentTerm(),
		Commit:         r.raft.CommitIndex(),
		Applied:        r.appliedIndex(),
		LastIndex:      r.raft.LastIndex(),
		Voters:         voters,
		Nonvoters:      nonvoters,
		IsLeader:       r.activeTerm.Load() != 0,
		Heartbeat:      r.heartbeatTimeout(),
		Contacts:       r.lease.Contacts(r.raft.CurrentTerm()),
		StrandedVoters: r.strandedVoters(),
	}
}

// appliedIndex returns the last index whose effects are in the state. It consults both Raft, which counts an
// entry as applied once it is handed over, and the state, which does not count entries without effects.
func (r *replica) appliedIndex() uint64 {
	dispatched := r.raft.AppliedIndex()
	if applied, _ := r.g.o.State.Applied(); applied >= dispatched {
		return dispatched // avoids Stats, which formats about twenty values
	}
	pending, _ := strconv.Atoi(r.raft.Stats()["fsm_pending"])
	if pending == 0 && r.g.fsm.ApplyAge() == 0 {
		return dispatched
	}
	applied, _ := r.g.o.State.Applied()
	return min(applied, dispatched)
}
