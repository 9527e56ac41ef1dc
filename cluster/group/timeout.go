package group

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
)

// unscaled is the argument to setTimeouts that selects the full heartbeat timeout.
func unscaled(d time.Duration) time.Duration { return d }

// setTimeouts sets Raft's election and heartbeat timeouts to this replica's promised timeout, transformed by
// adjust. Raft checks its timers immediately when they become shorter. A leader sends heartbeats often enough for
// a follower with the minimum timeout.
func (r *replica) setTimeouts(adjust func(timeout time.Duration) time.Duration) {
	r.reloadConfig(func(c *raft.ReloadableConfig) {
		c.ElectionTimeout = adjust(r.g.timeoutPromise.Timeout())
		c.HeartbeatTimeout = c.ElectionTimeout
		if r.raft.State() == raft.Leader {
			c.HeartbeatTimeout = min(r.g.o.HeartbeatTimeout, c.ElectionTimeout)
		}
	})
}

// heartbeatTimeout returns how long this replica waits for an unresponsive leader or, if it is the leader, the
// timeout that it requests from its followers.
func (r *replica) heartbeatTimeout() time.Duration {
	if term := r.activeTerm.Load(); term != 0 {
		if wanted, ok := r.timeoutRequests.Wanted(term); ok {
			return wanted
		}
	}
	return r.g.timeoutPromise.Timeout()
}

// negotiateTimeoutLoop adapts the followers' heartbeat timeout to the round-trip time while this replica is
// the leader (PROTOCOL 50).
func (r *replica) negotiateTimeoutLoop(ctx context.Context) {
	estimator := timeoutEstimator{Min: r.g.o.HeartbeatTimeout, Max: max(r.g.o.HeartbeatTimeout, r.g.o.MaxHeartbeatTimeout)}
	var ledTerm uint64
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(watchInterval)) {
		term := r.activeTerm.Load()
		// A follower that restarts knows only its latest timeout, so that must cover every valid lease.
		if term == 0 || !r.isRaftLeader(term) || !r.isExclusive(term) {
			continue
		}
		if term != ledTerm {
			ledTerm = term
			estimator.Reset(time.Now(), r.g.timeoutPromise.Timeout())
		}
		before := estimator.Timeout()
		latency, known := r.quorumLatency()
		if known && estimator.Update(time.Now(), latency) != before {
			r.g.o.Log.Info("adjusted the heartbeat timeout to the round-trip time", "shard", r.g.o.Shard,
				"round_trip", latency, "from", before, "to", estimator.Timeout())
		}
		r.timeoutRequests.SetWanted(term, estimator.Timeout())
		for _, id := range r.voters() {
			if id != r.g.o.Self {
				r.helpers.Go(func() { r.timeoutRequests.Request(ctx, id) })
			}
		}
	}
}

// quorumLatency returns the time within which a majority of the voters acknowledge a heartbeat. A single
// distant replica therefore does not lengthen the timeout.
func (r *replica) quorumLatency() (d time.Duration, known bool) {
	if r.activeTerm.Load() == 0 {
		return 0, false
	}
	voters := r.voters()
	var latencies []time.Duration
	for _, id := range voters {
		if d, ok := r.transport.HeartbeatLatency(id, r.heartbeatTimeout()); ok && id != r.g.o.Self {
			latencies = append(latencies, d)
		}
	}
	needed := len(voters) / 2 // the leader itself completes the majority
	if needed == 0 || len(latencies) < needed {
		return 0, false
	}
	slices.Sort(latencies)
	return latencies[needed-1], true
}

// timeoutFollower adapts a replica to timeoutVoter.
type timeoutFollower struct{ *replica }

var _ timeoutVoter = timeoutFollower{}

// Term implements timeoutVoter.
func (f timeoutFollower) Term() (uint64, error) {
	// A closing replica must not promise anything for its successor, which has already started with other
	// timeouts.
	if now, err := f.g.replica(); err != nil || now != f.replica {
		return 0, errutil.Mark(errors.New("this node's replica of the shard is shutting down"), ErrNotLeader)
	}
	return f.raft.CurrentTerm(), nil
}

// ApplyTimeout implements timeoutVoter.
func (f timeoutFollower) ApplyTimeout() { f.setTimeouts(unscaled) }
