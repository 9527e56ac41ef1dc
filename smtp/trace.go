package smtp

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/event"
)

// transactionSpan is the span of a transaction. Only the header can name its parent, so it starts once the
// header has been read and is backdated to MAIL. Until then, transaction.pending collects its steps.
type transactionSpan struct {
	ctx  context.Context
	span trace.Span
	// receive covers the transfer of the content, from DATA to the final dot.
	receive trace.Span
}

// Span names of stages. Dashboards depend on them.
const (
	spanRcpt    = "policy.rcpt"
	spanContent = "policy.content"
)

// newPendingSpan returns the stand-in for the span of a new transaction, or nil if this node records no spans.
func (s *session) newPendingSpan() *tracing.PendingSpan {
	if s.state.replayed || !tracing.Enabled(s.server.o.Tracer) {
		return nil
	}
	return tracing.NewPendingSpan()
}

// tracedContext returns the connection's context, with the transaction's span if that is being recorded.
func (s *session) tracedContext() context.Context {
	switch t := s.tx; {
	case t == nil:
		return s.conn.Context()
	case t.trace != nil:
		return tracing.WithSpan(s.conn.Context(), t.trace.span)
	default:
		return tracing.WithSpan(s.conn.Context(), t.pendingSpan)
	}
}

// decideTraced runs decideWithTimeout within the span of a stage, which the caller must pass to endStageSpan.
func (s *session) decideTraced(ctx context.Context, name string, stage Stage, m *StageInput) (Decision, trace.Span, error) {
	spanName := spanRcpt
	if name == stageContent {
		spanName = spanContent
	}
	ctx, span := tracing.Start(ctx, spanName)
	if span.IsRecording() {
		before := s.tx.lookups.SetContext(ctx)
		defer s.tx.lookups.SetContext(before)
	}
	d, err := s.decideWithTimeout(ctx, stage, m)
	return d, span, err
}

// endStageSpan ends the span of a stage with its verdict or error.
func endStageSpan(span trace.Span, d *Decision, err error) {
	if span.IsRecording() {
		span.SetAttributes(attribute.String("rule", d.Rule), attribute.String("verdict", string(d.Verdict)))
	}
	tracing.End(span, err)
}

// remoteParent returns the span of the API call or the trusted client that submitted the message, if there is
// one. Other clients could join unrelated traces or force sampling. header is nil if there is no content.
func (s *session) remoteParent(t *transaction, header propagation.TextMapCarrier) trace.SpanContext {
	if app := s.state.app; app != nil && app.Span.IsValid() {
		return app.Span
	}
	if header == nil || t.policy.TrustedTraceNetwork == "" || !t.policy.Env.InNetwork(s.state.addr, t.policy.TrustedTraceNetwork) {
		return trace.SpanContext{}
	}
	return tracing.Extract(s.server.o.Propagator, header)
}

// startTrace starts the smtp.transaction span and exports the steps that have preceded it. If there is
// content, header is its header and dataAt is when its transfer began.
func (s *session) startTrace(t *transaction, header propagation.TextMapCarrier, dataAt time.Time) {
	ctx := s.conn.Context()
	if parent := s.remoteParent(t, header); parent.IsValid() {
		ctx = trace.ContextWithSpanContext(ctx, parent)
	}
	ctx, span := s.server.o.Tracer.Start(ctx, "smtp.transaction",
		trace.WithTimestamp(t.pendingSpan.StartTime()), trace.WithSpanKind(trace.SpanKindServer))
	t.trace = &transactionSpan{ctx: ctx, span: span}
	t.pendingSpan.Resolve(span)
	s.state.greetingWait.addSpan(ctx)
	s.state.greetingWait = nil
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(
		attribute.String("client.address", s.client.IP),
		attribute.String("smtp.listener", s.client.Listener),
		attribute.Int("smtp.recipients", len(t.envelope.Recipients)))
	if header != nil {
		_, t.trace.receive = tracing.StartAt(ctx, "smtp.receive", dataAt)
	}
}

// traceRejectedMail records a transaction that ended at MAIL.
func (s *session) traceRejectedMail(pending *tracing.PendingSpan, err error) {
	if pending != nil {
		t := &transaction{pendingSpan: pending}
		s.startTrace(t, nil, time.Time{})
		tracing.End(t.trace.span, err)
	}
}

// receiveContext returns the context for work that happens during the content transfer.
func (t *transactionSpan) receiveContext() context.Context { return tracing.WithSpan(t.ctx, t.receive) }

// endReceive ends the span of the content transfer, if it is running.
func (t *transactionSpan) endReceive() {
	if t.receive != nil {
		t.receive.End()
		t.receive = nil
	}
}

// end ends the transaction's span.
func (t *transactionSpan) end() {
	t.endReceive()
	t.span.End()
}

// setMessageID adds the queue ID to the span.
func (t *transactionSpan) setMessageID(id mail.MessageID) {
	if t.span.IsRecording() {
		t.span.SetAttributes(attribute.String("quorumta.message.id", string(id)), attribute.String("message.id", string(id)))
	}
}

// eventTrace returns the span context in the form stored in events.
func (t *transactionSpan) eventTrace() event.Trace {
	c := t.span.SpanContext()
	return event.Trace{TraceID: c.TraceID(), SpanID: c.SpanID(), Flags: byte(c.TraceFlags())}
}
