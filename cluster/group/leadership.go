package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
)

// proposalDrainTimeout is how long a leadership transfer waits for pending proposals, which normally complete
// within milliseconds.
const proposalDrainTimeout = 100 * time.Millisecond

// leadershipLoop calls the machine's LeadershipAcquired and LeadershipLost as leadership changes, until ctx is done. It must receive
// every value from notify, or Raft's main loop would block.
func (r *replica) leadershipLoop(ctx context.Context) {
	defer r.endExclusivity()
	defer r.deactivateLeadership()
	var barrierDone chan barrierResult
	var lastRegainAt time.Time
	for {
		select {
		case won := <-r.leadershipChanged:
			if term := r.deactivateLeadership(); !won && term != 0 && time.Since(lastRegainAt) > regainInterval {
				lastRegainAt = time.Now()
				r.helpers.Go(func() { r.regainLeadership(ctx, term) })
			}
			barrierDone = nil
			r.setTimeouts(unscaled)
			r.endExclusivity()
			if term := r.raft.CurrentTerm(); won && r.g.isWitness() {
				r.helpers.Go(func() { r.transferFromWitness(ctx, term) })
			} else if won {
				barrierDone = r.startBarrier(ctx)
			}
			if term := r.raft.CurrentTerm(); won && r.isRaftLeader(term) {
				r.startExclusivity(ctx, term) // without waiting for the barrier, since the old leader may be shutting down
			}
		case b := <-barrierDone:
			barrierDone = nil
			if b.err == nil && r.g.neverLeads() { // only now does it know the newest cluster map
				r.helpers.Go(func() { r.transferFromWitness(ctx, b.term) })
			} else if b.err == nil {
				r.activateLeadership(ctx, b.term)
			} else if r.raft.State() == raft.Leader && ctx.Err() == nil {
				r.g.o.Log.Info("cannot become the active leader yet", "shard", r.g.o.Shard, "err", b.err)
				barrierDone = r.startBarrier(ctx)
			}
		case term := <-r.steppedDown:
			// Raft may not notice until the disk recovers, and callers that depend on this node's leadership
			// would wait just as long.
			if r.activeTerm.Load() == term {
				r.deactivateLeadership()
			}
		case <-ctx.Done():
			return
		}
	}
}

// barrierResult is the result of a new leader's first barrier.
type barrierResult struct {
	term uint64
	err  error
}

// startBarrier applies a barrier in the background, which ensures that all entries of earlier terms are
// applied, and returns a channel for the result. The term is read from the barrier's log entry, the only
// reliable source.
func (r *replica) startBarrier(ctx context.Context) chan barrierResult {
	reached := make(chan barrierResult, 1)
	r.helpers.Go(func() {
		index, err := r.await(ctx, func() raft.Future { return r.raft.Barrier(0) })
		var at raft.Log
		if err == nil {
			err = r.g.o.Entries.GetLog(index, &at)
		}
		if err != nil {
			r.reopenIfTransferStuck(err)
			select {
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		reached <- barrierResult{at.Term, err}
	})
	return reached
}

// activateLeadership makes this node the active leader and calls LeadershipAcquired, unless it has already lost leadership
// of the term.
func (r *replica) activateLeadership(ctx context.Context, term uint64) {
	if !r.isRaftLeader(term) || r.lease.Ended(term) {
		return
	}
	// All configurations before the term's barrier are committed, and only the active leader proposes new
	// ones.
	r.configChange.updateLease(r)
	r.startExclusivity(ctx, term)
	r.activeTerm.Store(term)
	r.g.metrics.countLeadership()
	r.g.o.Log.Info("leads", "shard", r.g.o.Shard, "term", term)
	r.g.o.Machine.LeadershipAcquired(term)
}

// deactivateLeadership ends the active leadership and calls LeadershipLost. It returns the term, or 0 if this node was
// not the active leader.
func (r *replica) deactivateLeadership() (term uint64) {
	term = r.activeTerm.Swap(0)
	if term != 0 {
		r.g.o.Log.Info("this node is no longer the shard's leader", "shard", r.g.o.Shard, "term", term)
		r.g.o.Machine.LeadershipLost()
	}
	return term
}

// isRaftLeader reports whether Raft considers this replica the leader in term.
func (r *replica) isRaftLeader(term uint64) bool {
	return r.raft.State() == raft.Leader && r.raft.CurrentTerm() == term
}

// Term returns the term in which this node is the active leader. ok is true only if it has applied all entries
// of earlier terms and its lease is the only valid one.
func (g *Group) Term() (term uint64, ok bool) {
	r, err := g.replica()
	if err != nil {
		return 0, false
	}
	term = r.activeTerm.Load()
	return term, r.isActiveLeader(term) && r.isExclusive(term)
}

// MayPropose reports whether this node is the active leader and has a valid lease. Unlike Term, it does not
// require earlier leases to have ended.
func (g *Group) MayPropose() bool {
	r, err := g.replica()
	return err == nil && r.isActiveLeader(r.activeTerm.Load())
}

// Leader returns the Raft ID of the leader as far as this node knows, or "". It does not return this node
// after it has offered leadership to another.
func (g *Group) Leader() raft.ServerID {
	r, err := g.replica()
	if err != nil {
		return ""
	}
	_, id := r.raft.LeaderWithID()
	if id == g.o.Self && r.lease.Ended(r.raft.CurrentTerm()) {
		return ""
	}
	return id
}

// Transfer transfers leadership to a voter, and returns when this node has lost it. If the target was told to
// take over and did not, this node still steps down, because it has given up its lease for the term.
func (g *Group) Transfer(ctx context.Context, to raft.ServerID) error {
	r, err := g.replica()
	if err != nil {
		return err
	}
	term := r.activeTerm.Load()
	if term == 0 || !r.isRaftLeader(term) {
		return ErrNotLeader
	}
	if !slices.Contains(r.voters(), to) {
		return fmt.Errorf("%w: %s is not a voter in shard %d, so it cannot become the leader", ErrRefused, to, g.o.Shard)
	}
	r.transfers.Begin(proposalDrainTimeout)
	_, err = r.await(ctx, func() raft.Future {
		return r.raft.LeadershipTransferToServer(to, raft.ServerAddress(to))
	})
	r.finishTransfer(err)
	if r.lease.Ended(term) && r.isRaftLeader(term) {
		r.requestReopen("leadership was offered to " + string(to) + ", which did not take it")
	}
	if err != nil {
		return fmt.Errorf("cannot transfer the leadership of shard %d to %s: %w", g.o.Shard, to, err)
	}
	return nil
}

// finishTransfer records the result of a leadership transfer. An attempt rejected because another transfer is
// in progress does not count as a transfer; otherwise repeated attempts would hide one that never completes.
func (r *replica) finishTransfer(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		r.transfers.End()
		return
	}
	r.transfers.Cancel()
	r.reopenIfTransferStuck(err)
}

// reopenIfTransferStuck reopens the replica if err reports a leadership transfer in progress that this node
// has not started recently. Such a transfer never completes (hashicorp/raft#696).
func (r *replica) reopenIfTransferStuck(err error) {
	if errors.Is(err, raft.ErrLeadershipTransferInProgress) && r.transfers.IdleFor(r.heartbeatTimeout()+transport.ExchangeTimeout) {
		r.requestReopen("Raft reports a leadership transfer that this node did not start")
	}
}
