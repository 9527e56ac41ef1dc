package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	callPropose rpc.Method[rpc.Raw, rpc.Raw] = "queue.propose"
	// rpcTimeout is how long a request to a leader may take before the leader is looked up again.
	rpcTimeout = 3 * time.Second
)

// maxGroupBytes limits an operator's event group. It leaves room for the rest of the entry, and for encryption.
const maxGroupBytes = group.MaxEntry - 4<<10

// checkSize returns ErrRefused if a group fits in no log entry. The leader's verdict cannot tell that from a lack of
// quorum, and a retry would not help.
func checkSize(g event.Group) error {
	if size := len(event.Encode(event.Entry{Groups: []event.Group{g}})); size > maxGroupBytes {
		err := fmt.Errorf("the change to %s is too large to record (%d bytes; the limit is %d); select fewer recipients at a time", g.ID, size, maxGroupBytes)
		return errutil.Mark(err, ErrRefused)
	}
	return nil
}

// classifyProposeError wraps an error of cluster.Node.Propose in batch.ErrNotProposed if nothing was proposed.
func classifyProposeError(err error) error {
	switch {
	case errors.Is(err, group.ErrUnknownOutcome): // regardless of its cause
	case errors.Is(err, group.ErrNotLeader), errors.Is(err, cluster.ErrNoSuchShard), errors.Is(err, cluster.ErrDiskFull), errors.Is(err, group.ErrTooLarge):
		return fmt.Errorf("%w: %w", batch.ErrNotProposed, err)
	}
	return err
}

// Propose passes an event group to the shard's active leader, on this node or another, and returns its
// verdict. It implements batch.Shards.
func (ss *shards) Propose(ctx context.Context, shard uint16, g event.Group) batch.Verdict {
	if o := ss.activeLeader(shard); o != nil {
		return o.ProposeOne(ctx, g)
	}
	if canShareRPC(ctx, g) {
		return ss.forward(ctx, shard, g)
	}
	return ss.proposeAll(ctx, shard, []event.Group{g})[0]
}

// proposeAll is Propose for several groups of one shard. It returns one verdict per group.
func (ss *shards) proposeAll(ctx context.Context, shard uint16, groups []event.Group) []batch.Verdict {
	if o := ss.activeLeader(shard); o != nil {
		return o.Propose(ctx, groups)
	}
	leaderName := ss.node.Leader(shard)
	if leaderName == "" || leaderName == ss.q.self.Node {
		return repeatVerdict(batch.Verdict{Err: batch.ErrNoLeader}, len(groups))
	}
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	defer ss.watchLeader(shard, leaderName, cancel)()
	// Until the upgrade is finished, the leader may run an older version that rejects unknown fields.
	formatVersion := ss.q.o.FormatVersion()
	downgraded := slices.Clone(groups)
	for i, g := range groups {
		if leader.CheckFormatVersion(formatVersion, g) == nil { // otherwise the leader reports the error
			downgraded[i] = event.Downgrade(formatVersion, g)
		}
	}
	reply, err := callPropose.Call(ctx, ss.node.Call, leaderName, event.Encode(event.Entry{Groups: downgraded}))
	if err != nil {
		return repeatVerdict(batch.Verdict{Err: fmt.Errorf("cannot forward the write to node %s: %w", leaderName, err)}, len(groups))
	}
	return decodeVerdicts(reply, len(groups))
}

// Commit appends an active leader's entry to the Raft log and returns one result per group. It implements
// batch.Shards.
func (ss *shards) Commit(ctx context.Context, shard uint16, term uint64, entry []byte) ([]state.Result, error) {
	results, err := ss.node.Propose(ctx, shard, term, entry)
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
func (ss *shards) RoundTrip(shard uint16) time.Duration { return ss.q.node.RoundTrip(shard) }

// leaderPollInterval is how often watchLeader checks the leader.
const leaderPollInterval = 50 * time.Millisecond

// watchLeader calls onReplaced if another node becomes the shard's leader before stop is called. This lets a
// caller abandon a leader that hangs and turn to the new one.
func (ss *shards) watchLeader(shard uint16, leaderName string, onReplaced func()) (stop func()) {
	var mu sync.Mutex // guards timer
	var timer *time.Timer
	check := func() {
		mu.Lock()
		defer mu.Unlock()
		if current := ss.node.Leader(shard); current != "" && current != leaderName {
			onReplaced()
			return
		}
		timer.Reset(leaderPollInterval)
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(leaderPollInterval, check)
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
	respNotProposed = 0xf0
	respUnknown     = 0xf1
	respDiskFull    = 0xf2
	respDuplicate   = 0xf3
)

// servePropose proposes the event groups that another node forwarded and returns one result byte per group.
func (ss *shards) servePropose(ctx context.Context, request rpc.Raw) (rpc.Raw, error) {
	from := rpc.Caller(ctx)
	entry, err := event.Decode(request)
	if err != nil {
		return nil, fmt.Errorf("cannot decode the write forwarded by node %s: %w", from, err)
	}
	reply := make([]byte, len(entry.Groups))
	if len(reply) == 0 {
		return reply, nil
	}
	result := repeatVerdict(batch.Verdict{Err: batch.ErrNoLeader}, len(reply))
	if o := ss.activeLeader(entry.Groups[0].ID.Shard()); o != nil {
		result = ss.proposeForwarded(ctx, o, from, entry.Groups)
	}
	for i, v := range result {
		switch {
		case v.Err == nil:
			reply[i] = byte(v.Result)
		case v.NotProposed() && errors.Is(v.Err, cluster.ErrDiskFull):
			reply[i] = respDiskFull
		case errors.Is(v.Err, batch.ErrDuplicatePending):
			reply[i] = respDuplicate
		case v.NotProposed():
			reply[i] = respNotProposed
		default:
			reply[i] = respUnknown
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
		case respNotProposed:
			all[i].Err = batch.ErrNoLeader
		case respDiskFull:
			all[i].Err = classifyProposeError(cluster.ErrDiskFull)
		case respDuplicate:
			all[i].Err = batch.ErrDuplicatePending
		case respUnknown:
			all[i].Err = group.ErrUnknownOutcome
		default:
			all[i].Result = state.Result(b)
		}
	}
	return all
}
