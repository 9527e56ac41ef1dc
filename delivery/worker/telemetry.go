package worker

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/meters"
	"quorumta/delivery/outcome"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// traceAge is how long attempts stay in the trace that accepted the message. Samplers cannot handle traces
// that last for days.
const traceAge = 10 * time.Minute

// acceptSpanContext returns the context of the span that accepted m.
func acceptSpanContext(m *state.Message) trace.SpanContext {
	t := m.Accepted.Trace
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: t.TraceID, SpanID: t.SpanID, TraceFlags: trace.TraceFlags(t.Flags), Remote: true,
	})
}

// messageAttributes returns the span attributes of a message. It repeats the client and acceptance time
// because the accepting process may have died before exporting its spans. Older dashboards query message.id.
func messageAttributes(m *state.Message, shard uint16) []attribute.KeyValue {
	a := &m.Accepted
	return []attribute.KeyValue{
		attribute.String("quorumta.message.id", string(a.ID)),
		attribute.String("message.id", string(a.ID)),
		attribute.Int64("quorumta.message.size", a.Size),
		attribute.String("quorumta.message.accepted", m.At.UTC().Format(time.RFC3339Nano)),
		attribute.String("client.address", a.Client.IP),
		attribute.Int("quorumta.shard", int(shard)),
	}
}

// traceOutcome records the attempt's outcome on the span in ctx. The worst verdict determines the status.
func (a *Attempt) traceOutcome(ctx context.Context, verdicts []outcome.Verdict) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() || len(verdicts) == 0 {
		return
	}
	worst, delivered := &verdicts[0], 0
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Delivered {
			delivered++
		}
		if severity(v.What) > severity(worst.What) {
			worst = v
		}
	}
	span.SetAttributes(
		attribute.String("quorumta.router", a.Router), attribute.String("quorumta.transport", a.Transport),
		attribute.String("server.address", a.Host), attribute.String("network.peer.address", a.IP),
		attribute.Int("quorumta.recipients", len(verdicts)), attribute.Int("quorumta.recipients.delivered", delivered),
		attribute.String("quorumta.outcome", worst.Word()), attribute.Bool("quorumta.in_doubt", worst.What == outcome.Doubted),
	)
	traceReply(span, worst.Reply, worst.Kind, worst.What != outcome.Delivered && worst.What != outcome.Returned)
}

// severity ranks outcomes from delivered (0) to failed (4).
func severity(w outcome.What) int {
	return map[outcome.What]int{outcome.Returned: 1, outcome.Deferred: 2, outcome.Doubted: 3, outcome.Failed: 4}[w]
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
	what := kind.String()
	if r.Code != 0 {
		what = strconv.Itoa(r.Code)
	}
	span.SetAttributes(attribute.String("error.type", what))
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

// ChildSpan starts a span under the attempt's span or, without one, under the span that accepted a recent
// message. If neither exists it starts no span, since a trace of only a commit is useless.
func (a *Attempt) ChildSpan(ctx context.Context, name string) (context.Context, trace.Span) {
	above := a.spanContext
	if !above.IsValid() && a.office.Now().Sub(a.Message.At) <= traceAge {
		above = acceptSpanContext(a.Message)
	}
	if !above.IsValid() {
		return ctx, trace.SpanFromContext(ctx)
	}
	ctx, span := a.pool.o.Tracer.Start(trace.ContextWithSpanContext(ctx, above), name)
	if span.IsRecording() {
		span.SetAttributes(messageAttributes(a.Message, a.office.Shard())...)
	}
	return ctx, span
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

// logOutcome updates the metrics and logs one line per recipient, except for returned ones.
func (a *Attempt) logOutcome(verdicts []outcome.Verdict, now time.Time) {
	ctx := trace.ContextWithSpanContext(a.pool.o.Records, a.spanContext)
	accepted := &a.Message.Accepted
	a.pool.o.Meters.Duration.Record(ctx, a.Took.Seconds())
	lines := a.pool.o.Log.Enabled(ctx, slog.LevelInfo)
	for i := range verdicts {
		v := &verdicts[i]
		a.pool.o.Meters.Settled(ctx, meters.By{Outcome: v.Word(), Transport: a.Transport})
		if v.What == outcome.Doubted {
			a.pool.o.Meters.Doubts.Add(ctx, 1)
		}
		if v.Kept() {
			a.pool.o.Meters.JournalRefused.Add(ctx, 1)
			a.pool.o.Log.ErrorContext(ctx, "journal report could not be delivered and stays in the queue; fix the archive or its route, then run queue retry",
				"id", accepted.ID, "to", a.Message.Recipients[v.Recipient].Address.String(), "reply", v.Reply.String())
		}
		if v.What == outcome.Delivered {
			a.pool.o.Meters.Delay.Record(ctx, now.Sub(a.Message.At).Seconds())
		}
		if v.What == outcome.Returned || !lines {
			continue
		}
		router := a.Router
		if v.Router != "" {
			router = v.Router
		}
		a.pool.o.Log.LogAttrs(ctx, slog.LevelInfo, v.Word(),
			slog.String("id", string(accepted.ID)),
			slog.String("from", accepted.Envelope.From.String()),
			slog.String("to", a.Message.Recipients[v.Recipient].Address.String()),
			slog.String("client", accepted.Client.IP),
			slog.String("router", router),
			slog.String("transport", a.Transport),
			slog.String("host", a.Host),
			slog.String("ip", a.IP),
			slog.String("tls", a.TLS),
			slog.String("reply", v.Reply.String()),
			slog.Bool("in_doubt", v.What == outcome.Doubted),
			slog.Int64("delay_ms", now.Sub(a.Message.At).Milliseconds()),
			slog.Uint64("attempt", uint64(a.claim.Number)),
			slog.Uint64("shard", uint64(a.office.Shard())),
			slog.String("rule", v.Rule),
		)
	}
}
