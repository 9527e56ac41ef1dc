// Package tracing records the steps of traced work as OpenTelemetry spans.
//
// A step is recorded only as the child of a span that is being recorded. Unsampled mail therefore allocates
// nothing here, and background work, such as a probe, never starts a trace of its own. The attributes of a
// span are allocated before any call, so callers set them only if the span's IsRecording is true.
package tracing

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// scope is the instrumentation scope of steps.
const scope = "quorumta/steps"

// minWait is the shortest wait that RecordWait records.
const minWait = 5 * time.Millisecond

// noopSpan returns a span that ignores all calls. Unlike noop.Span{}, it needs no allocation.
func noopSpan() trace.Span { return trace.SpanFromContext(context.Background()) }

// Start starts a child of the span in ctx. If that span is not being recorded, it returns ctx and a span that
// ignores all calls.
func Start(ctx context.Context, name string) (context.Context, trace.Span) {
	return StartAt(ctx, name, time.Time{})
}

// StartAt is Start for a step that began earlier. The zero time means now.
func StartAt(ctx context.Context, name string, started time.Time) (context.Context, trace.Span) {
	return start(ctx, name, started, trace.SpanKindInternal)
}

// StartClient is StartAt for a request to another system.
func StartClient(ctx context.Context, name string, started time.Time) (context.Context, trace.Span) {
	return start(ctx, name, started, trace.SpanKindClient)
}

// start implements StartAt for any kind of span.
func start(ctx context.Context, name string, started time.Time, kind trace.SpanKind) (context.Context, trace.Span) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, noopSpan()
	}
	if pending, ok := parent.(*PendingSpan); ok {
		child := pending.startChild(name, started, kind)
		return trace.ContextWithSpan(ctx, child), child
	}
	return parent.TracerProvider().Tracer(scope).Start(ctx, name, trace.WithTimestamp(started), trace.WithSpanKind(kind))
}

// End ends the span, with the status Error if err is not nil.
func End(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		// Errors may quote a peer, and OTLP rejects a whole batch for one string that is not UTF-8.
		span.SetStatus(codes.Error, strings.ToValidUTF8(err.Error(), "\uFFFD"))
	}
	span.End()
}

// RecordWait records a step that began at the given time and has just ended, unless it was too short to matter. It
// is for places that rarely block, where a span for each pass would only clutter the trace.
func RecordWait(ctx context.Context, name string, started time.Time) {
	if time.Since(started) >= minWait {
		_, span := StartAt(ctx, name, started)
		span.End()
	}
}

// WithSpan returns ctx with the given span, or ctx itself if the span is nil or is not being recorded.
func WithSpan(ctx context.Context, span trace.Span) context.Context {
	if span == nil || !span.IsRecording() {
		return ctx
	}
	return trace.ContextWithSpan(ctx, span)
}

// PassthroughTracer is the tracer of a process that exports no spans. It leaves an existing span context unchanged,
// so that the next process attaches its spans to a parent that was exported, and still sees the sampled flag.
type PassthroughTracer struct {
	// Tracer generates the IDs of new traces. It must not sample them.
	trace.Tracer
}

// Start implements trace.Tracer.
func (p PassthroughTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	if parent := trace.SpanFromContext(ctx); parent.SpanContext().IsValid() {
		return ctx, parent
	}
	return p.Tracer.Start(ctx, name, options...)
}

// Enabled reports whether the tracer may record spans.
func Enabled(t trace.Tracer) bool {
	switch t.(type) {
	case nil, PassthroughTracer, noop.Tracer:
		return false
	}
	return true
}
