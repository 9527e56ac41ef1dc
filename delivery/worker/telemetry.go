package worker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/transport"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// ContinueTrace makes the span in which the message was routed the parent of the attempt's spans, unless the
// message is recent enough to continue the trace that accepted it.
func (a *Attempt) ContinueTrace(routing trace.SpanContext) { a.routeSpan = routing }

// continueJobTrace is ContinueTrace for the attempt of a job. A job that has waited too long starts a new trace.
func (a *Attempt) continueJobTrace(j *activequeue.Job) {
	if time.Since(j.Routed.At) <= leader.TraceAge {
		a.routeSpan = j.Routed.Span
	}
}

// startMessageSpan starts a span at the top level of the work on the message.
func (a *Attempt) startMessageSpan(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	if a.session != nil && a.session.Task.Trace != (event.Trace{}) {
		ctx, span := a.pool.o.Tracer.Start(a.session.Task.WithSpan(ctx), name, options...)
		a.leader.DescribeSpan(span, a.Message)
		return ctx, span
	}
	if a.routeSpan.IsValid() && !a.leader.IsInAcceptingTrace(a.Message) {
		ctx = trace.ContextWithSpanContext(ctx, a.routeSpan)
	}
	return a.leader.StartSpan(ctx, a.pool.o.Tracer, a.Message, name, options...)
}

// startSpan starts the attempt's span, and records how long its job has waited for the destination.
func (a *Attempt) startSpan(ctx context.Context, j *activequeue.Job) (context.Context, trace.Span) {
	a.continueJobTrace(j)
	spanCtx, span := a.startMessageSpan(ctx, "delivery.attempt", trace.WithSpanKind(trace.SpanKindClient))
	a.spanContext = span.SpanContext()
	if !span.IsRecording() {
		return spanCtx, span
	}
	if doubts := a.Message.Recipients[a.recipients[0]].InDoubtCount; doubts > 0 { // this may be a duplicate
		span.SetAttributes(attribute.Int64("quorumta.attempts_in_doubt", int64(doubts)))
	}
	a.traceJobWait(ctx, j)
	return spanCtx, span
}

// traceUntried gives verdicts that were reached without a delivery, for example because routing failed or the
// host is known to be down, a span in place of the attempt's.
func (a *Attempt) traceUntried(verdicts []outcome.Verdict) {
	if a.spanContext.IsValid() {
		return
	}
	ctx, span := a.startMessageSpan(a.pool.o.RecordCtx, "delivery.outcome")
	a.spanContext = span.SpanContext()
	a.traceOutcome(ctx, verdicts)
	span.End()
}

// traceFields returns the header fields that pass the trace context to a trusted host, or "". Receivers use
// the topmost fields, as with Received, so existing ones are kept.
func (a *Attempt) traceFields() string {
	if !a.propagateTrace {
		return ""
	}
	carrier := propagation.MapCarrier{}
	tracing.Inject(a.pool.o.Propagator, a.spanContext, carrier)
	var fields strings.Builder
	for _, name := range slices.Sorted(maps.Keys(carrier)) {
		fields.WriteString(name + ": " + carrier[name] + "\r\n")
	}
	return fields.String()
}

// traceOutcome records the attempt's outcome on the span in ctx. The worst verdict determines the status.
func (a *Attempt) traceOutcome(ctx context.Context, verdicts []outcome.Verdict) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() || len(verdicts) == 0 {
		return
	}
	worst := &verdicts[0]
	delivered := 0
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Delivered {
			delivered++
		}
		if severity(v.Outcome) > severity(worst.Outcome) {
			worst = v
		}
	}
	span.SetAttributes(
		attribute.String("quorumta.router", cmp.Or(worst.Router, a.Router)), attribute.String("quorumta.transport", a.Transport),
		attribute.String("server.address", a.Host), attribute.String("network.peer.address", a.IP),
		attribute.Int("quorumta.recipients", len(verdicts)), attribute.Int("quorumta.recipients.delivered", delivered),
		attribute.String("quorumta.outcome", worst.Name()), attribute.Bool("quorumta.in_doubt", worst.Outcome == outcome.InDoubt),
	)
	traceReply(span, worst.Reply, worst.Kind, worst.Outcome != outcome.Delivered && worst.Outcome != outcome.Returned)
}

// severity ranks outcomes from delivered (0) to failed (4).
func severity(w outcome.Result) int {
	return map[outcome.Result]int{outcome.Returned: 1, outcome.Deferred: 2, outcome.InDoubt: 3, outcome.Failed: 4}[w]
}

// traceReply records a reply on a span. If failed is set, it marks the span as an error whose error.type is
// the reply code, or the error kind if there was no reply.
func traceReply(span trace.Span, r mail.Reply, kind event.ErrorKind, failed bool) {
	if r.Code != 0 {
		span.SetAttributes(attribute.Int("smtp.response.status_code", r.Code), attribute.String("quorumta.reply", r.String()))
	}
	if !failed {
		return
	}
	result := kind.String()
	if r.Code != 0 {
		result = strconv.Itoa(r.Code)
	}
	span.SetAttributes(attribute.String("error.type", result))
	span.SetStatus(codes.Error, r.Text)
}

// traceReplies records the first negative reply of a transaction on the span, or else the final reply.
func traceReplies(span trace.Span, res *transport.Result) {
	if !span.IsRecording() {
		return
	}
	last := res.Final
	for _, r := range append(append([]mail.Reply{res.Mail}, res.Rcpts...), append([]mail.Reply{res.Data}, res.Finals...)...) {
		if r.Code >= 400 {
			last = r
			break
		}
	}
	traceReply(span, last, event.ErrorNone, last.Code >= 400)
}

// ChildSpan starts a span under the attempt's span or, without one, at the top level of the work on the
// message. It starts no span if that would begin a new trace, since a trace of only a commit is useless.
func (a *Attempt) ChildSpan(ctx context.Context, name string) (context.Context, trace.Span) {
	switch {
	case a.spanContext.IsValid():
		ctx, span := a.pool.o.Tracer.Start(trace.ContextWithSpanContext(ctx, a.spanContext), name)
		a.leader.DescribeSpan(span, a.Message)
		return ctx, span
	case a.routeSpan.IsValid() || a.leader.IsInAcceptingTrace(a.Message):
		return a.startMessageSpan(ctx, name)
	}
	return ctx, trace.SpanFromContext(context.Background())
}

// startResolveSpan starts the span for committing an outcome and returns a function that ends it. The DSN, if
// any, joins the same trace.
func (a *Attempt) startResolveSpan(ctx context.Context, report *event.Accepted) (_ context.Context, end func(error)) {
	ctx, span := a.ChildSpan(ctx, "queue.resolve")
	if c := span.SpanContext(); report != nil && c.IsValid() {
		report.Trace = event.Trace{TraceID: c.TraceID(), SpanID: c.SpanID(), Flags: byte(c.TraceFlags())}
		span.SetAttributes(attribute.Bool("quorumta.report", true))
	}
	return ctx, func(err error) {
		if err != nil {
			span.SetStatus(codes.Error, err.Error())
		}
		span.End()
	}
}

// outcomeName returns the name of a verdict in logs and metrics. What the discard transport has taken is not delivered.
func (a *Attempt) outcomeName(v *outcome.Verdict) string {
	recorded := event.Attempt{Reply: v.Reply, Host: a.Host, IP: a.IP}
	if v.Outcome == outcome.Delivered && recorded.IsDiscard() {
		return "dropped"
	}
	return v.Name()
}

// logOutcome updates the metrics and logs one line per recipient, except for returned ones.
func (a *Attempt) logOutcome(verdicts []outcome.Verdict, now time.Time) {
	ctx := trace.ContextWithSpanContext(a.pool.o.RecordCtx, a.spanContext)
	accepted := &a.Message.Accepted
	a.pool.o.Meters.Duration.Record(ctx, a.Duration.Seconds())
	a.recordFlow(verdicts)
	lines := a.pool.o.Log.Enabled(ctx, slog.LevelInfo)
	for i := range verdicts {
		v := &verdicts[i]
		name := a.outcomeName(v)
		a.pool.o.Meters.CountOutcome(ctx, OutcomeLabels{Outcome: name, Transport: a.Transport})
		if v.Outcome == outcome.InDoubt {
			a.pool.o.Meters.InDoubt.Add(ctx, 1)
		}
		if v.IsRetainedJournal() {
			a.pool.o.Meters.JournalRefused.Add(ctx, 1)
			a.pool.o.Log.ErrorContext(ctx, "journal report could not be delivered and stays in the queue; fix the archive or its route, then run queue retry",
				"id", accepted.ID, "to", a.Message.Recipients[v.Recipient].Address.String(), "reply", v.Reply.String())
		}
		if v.Outcome == outcome.Delivered {
			a.pool.o.Meters.Delay.Record(ctx, now.Sub(a.Message.At).Seconds())
		}
		if v.Outcome == outcome.Returned || !lines {
			continue
		}
		router := a.Router
		if v.Router != "" {
			router = v.Router
		}
		a.pool.o.Log.LogAttrs(ctx, slog.LevelInfo, name,
			slog.String("id", string(accepted.ID)),
			slog.String("from", accepted.Envelope.From.String()),
			slog.String("to", a.Message.Recipients[v.Recipient].Address.String()),
			slog.String("client", accepted.Client.IP),
			slog.String("router", router),
			slog.String("transport", a.Transport),
			slog.String("host", a.Host),
			slog.String("ip", a.IP),
			slog.String("tls", a.TLS),
			slog.String("key_exchange", a.KeyExchange),
			slog.String("reply", v.Reply.String()),
			slog.Bool("in_doubt", v.Outcome == outcome.InDoubt),
			slog.Int64("delay_ms", now.Sub(a.Message.At).Milliseconds()),
			slog.Uint64("attempt", uint64(a.claim.Number)),
			slog.Uint64("shard", uint64(a.leader.Shard())),
			slog.String("rule", v.Rule),
		)
	}
}

// fencingCheckTraced runs fencingCheck, and records the time for which it kept the server waiting.
func (w *worker) fencingCheckTraced(ctx context.Context, a *Attempt) error {
	defer tracing.RecordWait(ctx, "queue.fence", time.Now())
	return w.fencingCheck(a)
}
