package tracing

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// maxTraceState is the length of the longest tracestate that is kept (W3C Trace Context, section 3.3.1.5). It
// is stored with each message and must fit in a header line.
const maxTraceState = 512

// Extract returns the remote span context in carrier, which is invalid if there is none. A nil propagator
// means W3C Trace Context. Baggage is ignored, and a long tracestate loses its last entries.
func Extract(p propagation.TextMapPropagator, carrier propagation.TextMapCarrier) trace.SpanContext {
	if p == nil {
		p = propagation.TraceContext{}
	}
	c := trace.SpanContextFromContext(p.Extract(context.Background(), carrier))
	state := c.TraceState().String()
	if len(state) <= maxTraceState {
		return c
	}
	// Whole entries of a valid list are valid.
	short, _ := trace.ParseTraceState(state[:max(0, strings.LastIndexByte(state[:maxTraceState+1], ','))])
	return c.WithTraceState(short)
}

// Inject writes the span context to carrier. A nil propagator means W3C Trace Context.
func Inject(p propagation.TextMapPropagator, c trace.SpanContext, carrier propagation.TextMapCarrier) {
	if p == nil {
		p = propagation.TraceContext{}
	}
	if c.IsValid() {
		p.Inject(trace.ContextWithSpanContext(context.Background(), c), carrier)
	}
}
