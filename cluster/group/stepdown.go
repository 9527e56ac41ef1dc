package group

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/wire"
	"quorumta/internal/timeutil"
)

const (
	// diskInterval is how often a leader checks whether its disk has stalled and, while it has, looks for a
	// successor.
	diskInterval = 50 * time.Millisecond
	// maxHealthyDiskAge is the longest pending write with which a replica still takes over from a leader whose
	// disk has stalled. It is below SlowDiskAge because shared storage that stalls all replicas stalls the
	// leader's write a moment earlier.
	maxHealthyDiskAge = SlowDiskAge / 2
)

// registerHandler serves the requests that other replicas send outside Raft.
func (r *replica) registerHandler(layer *wire.Layer) {
	layer.Serve(func(ctx context.Context, from string, request []byte) ([]byte, error) {
		if isSuccession(request) {
			return r.handleSuccession(ctx, raft.ServerID(from), request)
		}
		if len(request) > 0 && request[0] == queryHistory {
			return r.handleComparison(raft.ServerID(from), request)
		}
		if isTimeoutRequest(request) {
			return nil, r.g.timeoutPromise.Handle(ctx, timeoutFollower{r}, request)
		}
		return r.agent.Handle(from, request)
	})
}

// watchDisk gives up leadership, at most once per term, if this replica is the leader and its disk stalls
// (PROTOCOL 30).
func (r *replica) watchDisk(ctx context.Context) {
	var steppedDownTerm uint64
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(r.diskCheckInterval())) {
		if term := r.raft.CurrentTerm(); term != steppedDownTerm && r.isRaftLeader(term) && r.g.mustStepDown() && r.stepDown(ctx, term) {
			steppedDownTerm = term
		}
	}
}

// diskCheckInterval returns diskInterval, or watchInterval if no pending work can reach SlowDiskAge within that time.
func (r *replica) diskCheckInterval() time.Duration {
	if max(r.g.OldestPendingIO(), r.g.fsm.ApplyAge())+watchInterval < SlowDiskAge {
		return watchInterval
	}
	return diskInterval
}

// stepDown offers leadership to another replica if enough healthy voters remain to elect one, and reports
// whether it did. The lease ends before the offer is sent.
func (r *replica) stepDown(ctx context.Context, term uint64) bool {
	voters := r.voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(id raft.ServerID) bool { return id == r.g.o.Self })
	candidates := r.pollSuccessors(ctx, term, others)
	if len(candidates) <= len(voters)/2 || !r.g.mustStepDown() {
		return false
	}
	r.transport.StepDown(term)
	select {
	case r.steppedDown <- term:
	case <-ctx.Done():
	}
	to, err := r.offerLeadership(ctx, term, candidates)
	r.g.metrics.countStepDown()
	r.g.o.Log.Warn("the disk is unresponsive; offering leadership to another replica", "shard", r.g.o.Shard,
		"term", term, "age", r.g.OldestPendingIO(), "to", to, "err", err)
	return true
}

// lastPosition returns the end of this replica's log or snapshot, whichever is later.
func (r *replica) lastPosition() logPosition {
	last, term := r.g.o.Entries.Tail()
	snapshotIndex, snapshotTerm := r.g.o.Snapshots.LastIncluded()
	return logPosition{Term: term, Index: last}.Max(logPosition{Term: snapshotTerm, Index: snapshotIndex})
}
