package leader

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// TraceAge is how long work on a message stays in the trace that accepted it. Samplers cannot handle traces
// that last for days.
const TraceAge = 10 * time.Minute

// acceptingSpan returns the context of the span that accepted m. It is invalid if there was none.
func acceptingSpan(m *state.Message) trace.SpanContext {
	t := m.Accepted.Trace
	traceState, _ := trace.ParseTraceState(m.Accepted.TraceState()) // empty if it is invalid
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: t.TraceID, SpanID: t.SpanID, TraceFlags: trace.TraceFlags(t.Flags), TraceState: traceState, Remote: true,
	})
}

// IsInAcceptingTrace reports whether work on m still belongs to the trace that accepted it.
func (l *Leader) IsInAcceptingTrace(m *state.Message) bool {
	return m.Accepted.Trace.TraceID != [16]byte{} && l.Now().Sub(m.At) <= TraceAge
}

// StartSpan starts a span for work on m. A recent message continues the trace that accepted it. For an older
// one the span links to that trace, and is a child of the span in ctx or else starts a new trace.
func (l *Leader) StartSpan(
	ctx context.Context, tracer trace.Tracer, m *state.Message, name string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if accepting := acceptingSpan(m); l.IsInAcceptingTrace(m) {
		ctx = trace.ContextWithSpanContext(ctx, accepting)
	} else if accepting.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: accepting}))
	}
	ctx, span := tracer.Start(ctx, name, options...)
	l.DescribeSpan(span, m)
	return ctx, span
}

// DescribeSpan adds the attributes of m to a span. They repeat the client and acceptance time because the
// accepting process may have died before exporting its spans. Older dashboards query message.id.
func (l *Leader) DescribeSpan(span trace.Span, m *state.Message) {
	if !span.IsRecording() {
		return
	}
	a := &m.Accepted
	span.SetAttributes(
		attribute.String("quorumta.message.id", string(a.ID)),
		attribute.String("message.id", string(a.ID)),
		attribute.Int64("quorumta.message.size", a.Size),
		attribute.String("quorumta.message.accepted", m.At.UTC().Format(time.RFC3339Nano)),
		attribute.String("client.address", a.Client.IP),
		attribute.String("quorumta.application", a.Owner().String()),
		attribute.Int("quorumta.shard", int(l.shard)),
	)
}

// FailoverTime returns the local time at which this leader took over m from an earlier one. ok is false if it
// has accepted m itself.
func (l *Leader) FailoverTime(m *state.Message) (at time.Time, ok bool) {
	l.clock.mu.Lock()
	defer l.clock.mu.Unlock()
	return l.clock.loadedAt, !m.At.After(l.clock.inheritedWallTime)
}

// proposeResolutions proposes groups that each end one of the orphaned claims. It adds a span to the trace of
// each message, because the process that made the claim may have died without exporting its attempt.
func (l *Leader) proposeResolutions(ctx context.Context, groups []event.Group, claims []state.Claim) []batch.Verdict {
	if !tracing.Enabled(l.opt.Tracer) {
		return l.Propose(ctx, groups)
	}
	// Read the messages first: once resolved, they may be delivered and completed at any moment.
	messages := make([]*state.Message, len(groups))
	l.view(func(r state.Reader) {
		for i, g := range groups {
			if i > 0 && g.ID == groups[i-1].ID { // a mailing has many claims
				messages[i] = messages[i-1]
			} else if m, ok := state.Load(r, g.ID); ok {
				messages[i] = m
			}
		}
	})
	verdicts := l.Propose(ctx, groups)
	for i, v := range verdicts {
		if messages[i] != nil && v.Err == nil && v.Result == state.Applied {
			l.traceResolution(ctx, messages[i], claims[i], groups[i].Events[0])
		}
	}
	return verdicts
}

// traceResolution records the time from an orphaned claim to the event that ended it.
func (l *Leader) traceResolution(ctx context.Context, m *state.Message, c state.Claim, resolution event.Event) {
	name := "queue.takeover"
	if c.Term >= l.term {
		name = "queue.recover" // this process lost track of its own attempt
	}
	start := time.Now().Add(-min(max(l.Now().Sub(c.At), 0), TraceAge))
	_, span := l.StartSpan(ctx, l.opt.Tracer, m, name, trace.WithTimestamp(start))
	defer span.End()
	_, inDoubt := resolution.(*event.InDoubt)
	span.SetAttributes(
		attribute.String("quorumta.claimed_by", c.By.Node), attribute.Int64("quorumta.attempt", int64(c.Number)),
		attribute.Int64("quorumta.term", int64(l.term)), attribute.Int("quorumta.recipients", len(c.Recipients)),
		attribute.Bool("quorumta.in_doubt", inDoubt))
	if inDoubt {
		span.SetAttributes(attribute.String("error.type", "in_doubt"))
		span.SetStatus(codes.Error, "delivery is in doubt: node "+c.By.Node+" may have sent the message without recording the outcome")
	}
}
