package intake

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/queue/event"
)

// commitTraced runs commit within the queue.submit span. The span does not begin with the upload, because the
// queue would then be blamed for slow clients and filters.
func (u *Upload) commitTraced(s Submission) error {
	ctx, span := u.intake.o.Tracer.Start(u.ctx, "queue.submit")
	if !span.IsRecording() {
		return u.commit(s)
	}
	u.ctx = ctx
	err := u.commit(s)
	span.SetAttributes(attribute.String("quorumta.message.id", string(u.placement.id)), attribute.String("message.id", string(u.placement.id)),
		attribute.Int64("quorumta.message.size", u.placement.size), attribute.Int64("message.size", u.placement.size))
	tracing.End(span, err)
	return err
}

// commitAccepted runs proposeAccepted within the raft.commit span. A resubmission is not a failure. SubmitTo involves no
// Raft log, so it has no such span.
func (in *Intake) commitAccepted(ctx context.Context, a *event.Accepted, reports ...*event.Accepted) error {
	_, redirected := in.o.Shards.(*groupSink)
	if redirected || !trace.SpanFromContext(ctx).IsRecording() {
		return in.proposeAccepted(ctx, a, reports...)
	}
	ctx, span := in.o.Tracer.Start(ctx, "raft.commit", trace.WithAttributes(
		attribute.String("quorumta.message.id", string(a.ID)), attribute.String("message.id", string(a.ID)),
		attribute.Int("quorumta.shard", int(a.ID.Shard())), attribute.Int("shard", int(a.ID.Shard()))))
	err := in.proposeAccepted(ctx, a, reports...)
	if errors.Is(err, errDuplicate) {
		span.End()
	} else {
		tracing.End(span, err)
	}
	return err
}

// traceRetry records why a proposal is being repeated.
func traceRetry(ctx context.Context, cause error) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.RecordError(cause)
	}
}
