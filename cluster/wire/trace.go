package wire

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Members always exchange trace context in the W3C headers, whatever formats they use with other systems.
// Older versions ignore the headers.

// injectTrace adds the span context in ctx to the header of an RPC, if it is sampled.
func injectTrace(ctx context.Context, h http.Header) {
	if trace.SpanContextFromContext(ctx).IsSampled() {
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(h))
	}
}

// extractTrace returns ctx with the caller's span context, if the header of the RPC has one.
func extractTrace(ctx context.Context, h http.Header) context.Context {
	if len(h["Traceparent"]) == 0 {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(h))
}
