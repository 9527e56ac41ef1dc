package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/office"
	"quorumta/queue/state"
)

const (
	callPropose = "queue.propose"
	// rpcTimeout is how long a request to a leader may take before the leader is looked up again.
	rpcTimeout = 3 * time.Second
)

// classifyProposeError wraps an error of cluster.Node.Propose in batch.ErrNotProposed if nothing was proposed.
func classifyProposeError(err error) error {
	switch {
	case errors.Is(err, cluster.ErrUnknownOutcome): // regardless of its cause
	case errors.Is(err, cluster.ErrNotLeader), errors.Is(err, cluster.ErrNoSuchShard), errors.Is(err, cluster.ErrDiskFull), errors.Is(err, cluster.ErrTooLarge):
		return fmt.Errorf("%w: %w", batch.ErrNotProposed, err)
	}
	return err
}

// Propose passes an event group to the shard's active leader, on this node or another, and returns its
// verdict. It implements batch.Shards.
func (all *shards) Propose(ctx context.Context, shard uint16, g event.Group) batch.Verdict {
	if o := all.activeLeader(shard); o != nil {
		return o.ProposeOne(ctx, g)
	}
	if sharesRPC(ctx, g) {
		return all.forward(ctx, shard, g)
	}
	return all.proposeAll(ctx, shard, []event.Group{g})[0]
}

// proposeAll is Propose for several groups of one shard. It returns one verdict per group.
func (all *shards) proposeAll(ctx context.Context, shard uint16, groups []event.Group) []batch.Verdict {
	if o := all.activeLeader(shard); o != nil {
		return o.Propose(ctx, groups)
	}
	leader := all.node.Leader(shard)
	if leader == "" || leader == all.q.self.Node {
		return repeatVerdict(batch.Verdict{Err: batch.ErrNoOffice}, len(groups))
	}
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	defer all.watchLeader(shard, leader, cancel)()
	// Until the upgrade is finished, the leader may run an older version that rejects unknown fields.
	level, asked := all.q.o.Level(), slices.Clone(groups)
	for i, g := range groups {
		if office.Known(level, g) == nil { // otherwise the leader reports the error
			asked[i] = event.AtLevel(level, g)
		}
	}
	reply, err := all.node.Call(ctx, leader, callPropose, event.Encode(event.Entry{Groups: asked}))
	if err != nil {
		return repeatVerdict(batch.Verdict{Err: fmt.Errorf("cannot forward the write to node %s: %w", leader, err)}, len(groups))
	}
	return decodeVerdicts(reply, len(groups))
}

// Commit appends an active leader's entry to the Raft log and returns one result per group. It implements
// batch.Shards.
func (all *shards) Commit(ctx context.Context, shard uint16, term uint64, entry []byte) ([]state.Result, error) {
	results, err := all.node.Propose(ctx, shard, term, entry)
	if err != nil {
		return nil, classifyProposeError(err)
	}
	verdicts := make([]state.Result, len(results))
	for i, r := range results {
		verdicts[i] = state.Result(r)
	}
	return verdicts, nil
}

// RoundTrip returns the round-trip time to a quorum of the shard's replicas. It implements batch.Shards.
func (all *shards) RoundTrip(shard uint16) time.Duration { return all.q.node.RoundTrip(shard) }

// leaderPollInterval is how often watchLeader checks the leader.
const leaderPollInterval = 50 * time.Millisecond

// watchLeader calls replaced if another node becomes the shard's leader before stop is called. This lets a
// caller abandon a leader that hangs and turn to the new one.
func (all *shards) watchLeader(shard uint16, leader string, replaced func()) (stop func()) {
	var mu sync.Mutex // guards timer
	var timer *time.Timer
	look := func() {
		mu.Lock()
		defer mu.Unlock()
		if now := all.node.Leader(shard); now != "" && now != leader {
			replaced()
			return
		}
		timer.Reset(leaderPollInterval)
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(leaderPollInterval, look)
	return func() { timer.Stop() }
}

// repeatVerdict returns a list of n copies of v.
func repeatVerdict(v batch.Verdict, n int) []batch.Verdict {
	all := make([]batch.Verdict, n)
	for i := range all {
		all[i] = v
	}
	return all
}

// The response to callPropose has one byte per group: a state.Result, or one of these.
const (
	answerNotProposed = 0xf0
	answerUnknown     = 0xf1
	answerDiskFull    = 0xf2
	answerRepeats     = 0xf3 // an older version treats this as a rejection and replies 451
)

// servePropose proposes the event groups that another node forwarded and returns one result byte per group.
func (all *shards) servePropose(ctx context.Context, from string, request []byte) ([]byte, error) {
	entry, err := event.Decode(request)
	if err != nil {
		return nil, fmt.Errorf("cannot decode the write forwarded by node %s: %w", from, err)
	}
	reply := make([]byte, len(entry.Groups))
	if len(reply) == 0 {
		return reply, nil
	}
	result := repeatVerdict(batch.Verdict{Err: batch.ErrNoOffice}, len(reply))
	if o := all.activeLeader(entry.Groups[0].ID.Shard()); o != nil {
		result = all.proposeForwarded(ctx, o, from, entry.Groups)
	}
	for i, v := range result {
		switch {
		case v.Err == nil:
			reply[i] = byte(v.Result)
		case v.NotProposed() && errors.Is(v.Err, cluster.ErrDiskFull):
			reply[i] = answerDiskFull
		case errors.Is(v.Err, batch.ErrRepeats):
			reply[i] = answerRepeats
		case v.NotProposed():
			reply[i] = answerNotProposed
		default:
			reply[i] = answerUnknown
		}
	}
	return reply, nil
}

// decodeVerdicts decodes the response of servePropose for n groups.
func decodeVerdicts(reply []byte, n int) []batch.Verdict {
	if len(reply) != n {
		return repeatVerdict(batch.Verdict{Err: fmt.Errorf("internal error: the shard returned %d results for a batch of %d queue updates", len(reply), n)}, n)
	}
	all := make([]batch.Verdict, n)
	for i, b := range reply {
		switch b {
		case answerNotProposed:
			all[i].Err = batch.ErrNoOffice
		case answerDiskFull:
			all[i].Err = classifyProposeError(cluster.ErrDiskFull)
		case answerRepeats:
			all[i].Err = batch.ErrRepeats
		case answerUnknown:
			all[i].Err = cluster.ErrUnknownOutcome
		default:
			all[i].Result = state.Result(b)
		}
	}
	return all
}
