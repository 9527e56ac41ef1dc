package delivery

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/sorting"
	"quorumta/delivery/worker"
	"quorumta/queue"
)

// routeTraced routes the due recipients within the delivery.route span, which later work on an old message
// uses as its parent.
func (p *preparation) routeTraced(ctx context.Context) sorting.Result {
	ctx, span := p.leader.StartSpan(ctx, p.o.Tracer, p.m, "delivery.route")
	defer span.End()
	p.span = span.SpanContext()
	if !span.IsRecording() {
		return p.routeAll(ctx, p.leader, p.m, p.due)
	}
	p.traceQueueTime(ctx)
	places := p.routeAll(ctx, p.leader, p.m, p.due)
	span.SetAttributes(attribute.Int("quorumta.recipients", len(p.due)), attribute.Int("quorumta.recipients.suspended", p.suspended))
	if len(places.Groups) > 0 {
		span.SetAttributes(attribute.String("quorumta.router", places.Groups[0].Router))
	}
	if len(places.Ended) > 0 {
		d := &places.Ended[0].List[0].Decision
		span.SetAttributes(attribute.String("error.type", "routing"), attribute.String("quorumta.router", d.Router),
			attribute.String("quorumta.reply", d.Reply.String()))
		span.SetStatus(codes.Error, d.Reply.Text)
	}
	return places
}

// traceQueueTime records how long the first due recipient has been in the queue since it was last worked on,
// and why. If this leader has taken the message over in that time, the span has a takeover event.
func (p *preparation) traceQueueTime(ctx context.Context) {
	if len(p.due) == 0 || p.session != nil {
		return
	}
	r := &p.m.Recipients[p.due[0]]
	since := p.m.At
	reason := "new"
	switch {
	case r.LastFailed.After(since):
		since = r.LastFailed
		reason = "retry"
	case r.Attempt > 0 || r.Parent != 0:
		since = r.Due
		reason = "requeued"
	case p.m.Accepted.NotBefore().After(since):
		reason = "scheduled"
	}
	now := p.leader.Now()
	waited := max(now.Sub(since), 0)
	reported := waited
	if !p.leader.InTrace(p.m) { // hours of waiting would dwarf the rest of a new trace
		reported = min(max(now.Sub(r.Due), 0), waited, queue.TraceAge)
	}
	_, span := p.leader.StartSpan(ctx, p.o.Tracer, p.m, "queue.wait", trace.WithTimestamp(time.Now().Add(-reported)))
	defer span.End()
	span.SetAttributes(attribute.String("quorumta.wait.reason", reason), attribute.Float64("quorumta.wait.seconds", waited.Seconds()))
	if at, ok := p.leader.FailoverTime(p.m); ok && time.Since(at) <= waited {
		span.AddEvent("takeover", trace.WithTimestamp(at), trace.WithAttributes(attribute.Int64("quorumta.term", int64(p.leader.Term()))))
	}
}

// newAttempt returns an attempt that records outcomes without a delivery, in the trace of the routing.
func (p *preparation) newAttempt() *worker.Attempt {
	a := p.workers.NewAttempt(p.leader, p.m, nil)
	a.ContinueTrace(p.span)
	return a
}
