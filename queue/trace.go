package queue

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// proposeForwarded proposes groups that another node has forwarded. If that node is tracing them, it records
// the leader's part. Parts of large messages are not traced, since there can be hundreds.
func (ss *shards) proposeForwarded(ctx context.Context, activeLeader *leader.Leader, from string, groups []event.Group) []batch.Verdict {
	events := groups[0].Events
	if !trace.SpanContextFromContext(ctx).IsSampled() || len(events) == 0 || events[0].Kind() == event.KindBodyPart {
		return activeLeader.Propose(ctx, groups)
	}
	ctx, span := ss.q.o.Tracer.Start(ctx, "raft.forward", trace.WithSpanKind(trace.SpanKindServer),
		trace.WithAttributes(attribute.String("quorumta.forwarded_by", from), attribute.Int("quorumta.shard", int(activeLeader.Shard()))))
	verdicts := activeLeader.Propose(ctx, groups)
	tracing.End(span, verdicts[0].Err)
	return verdicts
}
