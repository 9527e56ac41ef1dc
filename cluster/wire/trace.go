package wire

import (
	"context"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/connectutil"
)

// Members always exchange trace context in the W3C headers, whatever formats they use with other systems.

// injectTrace adds the span context in ctx to the header of an RPC, if it is sampled.
func injectTrace(ctx context.Context, h *connect.Header) {
	if trace.SpanContextFromContext(ctx).IsSampled() {
		fields := propagation.MapCarrier{}
		propagation.TraceContext{}.Inject(ctx, fields)
		for name, value := range fields {
			h.Set(name, value)
		}
	}
}

// extractTrace returns ctx with the caller's span context, if the header of the RPC has one.
func extractTrace(ctx context.Context, h *connect.Header) context.Context {
	if !h.Has("Traceparent") {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(connectutil.HTTPHeader(h)))
}
