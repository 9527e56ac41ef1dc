package sendapi

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
)

// startSpan continues the trace of an authenticated request. If the header names none, it starts no span, so
// that each message of a batch gets a trace and a sampling decision of its own.
func (s *Server) startSpan(ctx context.Context, method string, h http.Header) (context.Context, trace.Span) {
	parent := tracing.Extract(s.o.Propagator, propagation.HeaderCarrier(h))
	if !parent.IsValid() || s.o.Tracer == nil {
		return ctx, trace.SpanFromContext(context.Background())
	}
	ctx, span := s.o.Tracer.Start(trace.ContextWithSpanContext(ctx, parent), "api."+method, trace.WithSpanKind(trace.SpanKindServer))
	if span.IsRecording() {
		span.SetAttributes(attribute.String("quorumta.application", callerOf(ctx).application))
	}
	return ctx, span
}
