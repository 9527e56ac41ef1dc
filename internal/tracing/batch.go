package tracing

import (
	"context"

	"go.opentelemetry.io/otel/trace"
)

// batchKey is the context key of WithBatch.
type batchKey struct{}

// WithBatch returns a context for work that is done once on behalf of several sampled spans, the most important
// first. That one becomes the context's span. It is marked as remote, because the work has no span of its own.
func WithBatch(ctx context.Context, spans []trace.SpanContext) context.Context {
	if len(spans) == 0 {
		return ctx
	}
	return context.WithValue(trace.ContextWithRemoteSpanContext(ctx, spans[0]), batchKey{}, spans)
}

// BatchSpans returns the spans from WithBatch, or else the context's span if it is sampled.
func BatchSpans(ctx context.Context) []trace.SpanContext {
	span := trace.SpanContextFromContext(ctx)
	if !span.IsSampled() {
		return nil
	}
	if spans, ok := ctx.Value(batchKey{}).([]trace.SpanContext); ok {
		return spans
	}
	return []trace.SpanContext{span}
}
