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
const tracedVerdicts = 100

// transactionSpan is the span of a transaction. Only the header can name its parent, so it starts once the
// header has been read and is backdated to MAIL.
type traced struct {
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
func (s *session) note(v verdict) {
	switch t := s.tx; {
	case s.visit.replayed:
	case t.trace != nil:
		s.trace(t.trace.ctx, v)
	case len(t.verdicts) < tracedVerdicts:
		t.verdicts = append(t.verdicts, v)
	}
}

// Span names of verdicts. Dashboards depend on them.
const (
	spanRcpt    = "policy.rcpt"
	spanContent = "policy.content"
)

// emitVerdictSpan creates and ends the span of a verdict.
func (s *session) trace(ctx context.Context, v verdict) {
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
	if traceparent != "" && t.policy.Trusted != "" && t.policy.Env.In(s.visit.addr, t.policy.Trusted) {
		carrier := propagation.MapCarrier{"traceparent": traceparent}
		ctx = propagation.TraceContext{}.Extract(ctx, carrier)
	}
	ctx, span := s.server.o.Tracer.Start(ctx, "smtp.transaction",
		trace.WithTimestamp(t.began),
		trace.WithSpanKind(trace.SpanKindServer))
	t.trace = &traced{ctx, span}
	if !span.IsRecording() {
		t.verdicts = nil
		return
	}
	span.SetAttributes(
		attribute.String("client.address", s.client.IP),
		attribute.String("smtp.listener", s.client.Listener),
		attribute.Int("smtp.recipients", len(t.envelope.Recipients)))
	for _, v := range t.verdicts {
		s.trace(ctx, v)
	}
	t.verdicts = nil
}

// setMessageID adds the queue ID to the span.
func (t *traced) named(id mail.MessageID) {
	t.span.SetAttributes(attribute.String("quorumta.message.id", string(id)), attribute.String("message.id", string(id)))
}

// eventTrace returns the span context in the form stored in events.
func (t *traced) event() event.Trace {
	c := t.span.SpanContext()
	return event.Trace{TraceID: c.TraceID(), SpanID: c.SpanID(), Flags: byte(c.TraceFlags())}
}
