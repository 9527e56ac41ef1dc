package delivery

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"

	"quorumta/delivery/recipient"
	"quorumta/delivery/worker"
)

// routeTraced routes the due recipients within the delivery.route span, which later work on an old message
// uses as its parent.
func (p *preparation) routeTraced(ctx context.Context) recipient.RoutingResult {
	ctx, span := p.leader.StartSpan(ctx, p.o.Tracer, p.m, "delivery.route")
	defer span.End()
	p.span = span.SpanContext()
	if !span.IsRecording() {
		return p.routeAll(ctx, p.leader, p.m, p.due)
	}
	began := time.Now()
	routed := p.routeAll(ctx, p.leader, p.m, p.due)
	p.traceQueueTime(ctx, began, routed.Groups)
	span.SetAttributes(attribute.Int("quorumta.recipients", len(p.due)), attribute.Int("quorumta.recipients.suspended", p.suspendedCount))
	if len(routed.Groups) > 0 {
		span.SetAttributes(attribute.String("quorumta.router", routed.Groups[0].Router))
	}
	if len(routed.Unrouted) > 0 {
		d := &routed.Unrouted[0].List[0].Decision
		span.SetAttributes(attribute.String("error.type", "routing"), attribute.String("quorumta.router", d.Router),
			attribute.String("quorumta.reply", d.Reply.String()))
		span.SetStatus(codes.Error, d.Reply.Text)
	}
	return routed
}

// newAttempt returns an attempt that records outcomes without a delivery, in the trace of the routing.
func (p *preparation) newAttempt() *worker.Attempt {
	a := p.workers.NewAttempt(p.leader, p.m, nil)
	a.ContinueTrace(p.span)
	return a
}
