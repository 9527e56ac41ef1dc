package smtp

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// maxTracedVerdicts limits the verdicts buffered until a transaction's span starts.
const maxTracedVerdicts = 100

// transactionSpan is the span of a transaction. Only the header can name its parent, so it starts once the
// header has been read and is backdated to MAIL.
type transactionSpan struct {
	ctx  context.Context
	span trace.Span
}

// verdict is a stage's decision, buffered until its span can be created.
type verdict struct {
	stage        string
	rule         string
	do           policy.Verdict
	err          error
	began, ended time.Time
}

// traceVerdict emits the span of a verdict, or buffers it until the transaction's span has started.
func (s *session) traceVerdict(v verdict) {
	switch t := s.tx; {
	case s.state.replayed:
	case t.trace != nil:
		s.emitVerdictSpan(t.trace.ctx, v)
	case len(t.verdicts) < maxTracedVerdicts:
		t.verdicts = append(t.verdicts, v)
	}
}

// Span names of verdicts. Dashboards depend on them.
const (
	spanRcpt    = "policy.rcpt"
	spanContent = "policy.content"
)

// emitVerdictSpan creates and ends the span of a verdict.
func (s *session) emitVerdictSpan(ctx context.Context, v verdict) {
	name := spanRcpt
	if v.stage == stageContent {
		name = spanContent
	}
	_, span := s.server.o.Tracer.Start(ctx, name, trace.WithTimestamp(v.began),
		trace.WithAttributes(attribute.String("rule", v.rule), attribute.String("verdict", string(v.do))))
	if v.err != nil {
		span.SetStatus(codes.Error, v.err.Error())
	}
	span.End(trace.WithTimestamp(v.ended))
}

// startTrace starts the smtp.transaction span. It honors traceparent only from trusted clients, since others
// could join unrelated traces or force sampling.
func (s *session) startTrace(t *transaction, traceparent string) {
	ctx := s.conn.Context()
	if traceparent != "" && t.policy.Trusted != "" && t.policy.Env.In(s.state.addr, t.policy.Trusted) {
		carrier := propagation.MapCarrier{"traceparent": traceparent}
		ctx = propagation.TraceContext{}.Extract(ctx, carrier)
	}
	ctx, span := s.server.o.Tracer.Start(ctx, "smtp.transaction",
		trace.WithTimestamp(t.began),
		trace.WithSpanKind(trace.SpanKindServer))
	t.trace = &transactionSpan{ctx, span}
	if !span.IsRecording() {
		t.verdicts = nil
		return
	}
	span.SetAttributes(
		attribute.String("client.address", s.client.IP),
		attribute.String("smtp.listener", s.client.Listener),
		attribute.Int("smtp.recipients", len(t.envelope.Recipients)))
	for _, v := range t.verdicts {
		s.emitVerdictSpan(ctx, v)
	}
	t.verdicts = nil
}

// setMessageID adds the queue ID to the span.
func (t *transactionSpan) setMessageID(id mail.MessageID) {
	t.span.SetAttributes(attribute.String("quorumta.message.id", string(id)), attribute.String("message.id", string(id)))
}

// eventTrace returns the span context in the form stored in events.
func (t *transactionSpan) eventTrace() event.Trace {
	c := t.span.SpanContext()
	return event.Trace{TraceID: c.TraceID(), SpanID: c.SpanID(), Flags: byte(c.TraceFlags())}
}
