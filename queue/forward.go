package queue

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/queue/batch"
	"quorumta/queue/event"
)

// forwardInterval is the round-trip time that a forwarder assumes. A message is sent at once if no RPC is in flight.
// Otherwise it waits for that RPC, but at most an eighth of forwardInterval, so a distant leader costs no second
// round trip.
const forwardInterval = 200 * time.Millisecond

// canShareRPC reports whether a group for another node may be batched. A response waits for all of its groups,
// and an RPC carries one trace context, so only new messages that are not traced qualify.
func canShareRPC(ctx context.Context, g event.Group) bool {
	return len(g.Events) > 0 && g.Events[0].Kind() == event.KindAccepted && !trace.SpanContextFromContext(ctx).IsSampled()
}

// forward passes a group to the shard's leader in one RPC with other groups, and returns its verdict.
func (ss *shards) forward(ctx context.Context, shard uint16, g event.Group) batch.Verdict {
	verdictCh := make(chan batch.Verdict, 1)
	ss.forwarder(shard).Add(g, func(v batch.Verdict) { verdictCh <- v })
	select {
	case v := <-verdictCh:
		return v
	case <-ctx.Done():
		return batch.Verdict{Err: fmt.Errorf("stopped waiting for the shard's leader to commit the message: %w", ctx.Err())}
	}
}

// forwarder returns the writer that batches a shard's forwarded groups, creating it if necessary.
func (ss *shards) forwarder(shard uint16) *batch.Writer {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.forwarders[shard] == nil {
		pace := func() time.Duration { return forwardInterval }
		ss.forwarders[shard] = batch.New(1, pace, ss.spawn, func(waiting []batch.PendingGroup) {
			groups := make([]event.Group, len(waiting))
			for i, w := range waiting {
				groups[i] = w.Group
			}
			for i, v := range ss.proposeAll(ss.ctx, shard, groups) {
				waiting[i].OnVerdict(v)
			}
		})
	}
	return ss.forwarders[shard]
}
