package group

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// followerPollInterval is how often AwaitReplication checks that the followers are still responding.
const followerPollInterval = 100 * time.Millisecond

// remoteFollowerTimeout returns how long a follower may be unresponsive and still count as keeping up. It
// exceeds the duration of an election, so that a short outage causes no mail to be deferred.
func (g *Group) remoteFollowerTimeout() time.Duration { return 2 * g.o.HeartbeatTimeout }

// otherVoters returns the voters other than this replica that satisfy include.
func (r *replica) otherVoters(include func(raft.ServerID) bool) (ids []raft.ServerID) {
	for _, id := range r.voters() {
		if id != r.g.o.Self && include(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// AwaitReplication waits until another voter that satisfies include has stored everything that this node, the leader in
// term, has applied so far. It returns false if no such voter is keeping up or ctx is done, and
// ErrUnknownOutcome if another node may have become the leader.
func (g *Group) AwaitReplication(ctx context.Context, term uint64, include func(raft.ServerID) bool) (bool, error) {
	r, err := g.replica()
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	// Raft completes a proposal once the state has it, and may advance its applied index only afterward.
	applied, _ := g.o.State.Applied()
	index := max(r.raft.AppliedIndex(), applied)
	followers := r.otherVoters(include)
	progress := &r.lease.Progress
	if progress.AnyAcknowledged(term, index, followers) {
		return true, nil
	}
	tick := time.NewTicker(followerPollInterval)
	defer tick.Stop()
	for {
		changed := progress.Changed()
		switch {
		case progress.AnyAcknowledged(term, index, followers):
			return true, nil
		case !r.isRaftLeader(term):
			return false, fmt.Errorf("%w: this node is no longer the leader", ErrUnknownOutcome)
		case !progress.AnyKeepingUp(term, index, followers, time.Now(), g.remoteFollowerTimeout()):
			return false, nil
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return false, nil
		}
	}
}

// LacksCurrentFollower reports whether this node is the active leader and no other voter that satisfies include is keeping up.
func (g *Group) LacksCurrentFollower(include func(raft.ServerID) bool) bool {
	r, err := g.replica()
	if err != nil {
		return false
	}
	term := r.activeTerm.Load()
	return term != 0 && !r.lease.Progress.AnyKeepingUp(term, r.raft.AppliedIndex(), r.otherVoters(include), time.Now(), g.remoteFollowerTimeout())
}
