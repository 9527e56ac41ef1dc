package telemetry

import (
	"context"
	"encoding/hex"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

// Traceparent is a span context as it is transmitted and stored in events (W3C Trace Context, section 3.2).
// The zero value means no trace.
type Traceparent struct {
	TraceID [16]byte
	SpanID  [8]byte
	Flags   byte // 1: sampled
}

// ParseTraceparent parses the value of a traceparent header:
//
//	00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
//
// Of a later version, only the first four fields are read. ok is false if the value is invalid.
func ParseTraceparent(s string) (p Traceparent, ok bool) {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(s) < length || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return Traceparent{}, false
	}
	if strings.ToLower(s) != s { // upper-case digits are invalid
		return Traceparent{}, false
	}
	var version, flags [1]byte
	for _, part := range []struct {
		to   []byte
		from string
	}{{version[:], s[:2]}, {p.TraceID[:], s[3:35]}, {p.SpanID[:], s[36:52]}, {flags[:], s[53:55]}} {
		if _, err := hex.Decode(part.to, []byte(part.from)); err != nil {
			return Traceparent{}, false
		}
	}
	longer := len(s) > length
	if version[0] == 0xff || (version[0] == 0 && longer) || (longer && s[length] != '-') {
		return Traceparent{}, false
	}
	if p.TraceID == [16]byte{} || p.SpanID == [8]byte{} {
		return Traceparent{}, false
	}
	p.Flags = flags[0]
	return p, true
}

// String returns the header value, or "" if p has no trace ID.
func (p Traceparent) String() string {
	if p.TraceID == [16]byte{} {
		return ""
	}
	return "00-" + hex.EncodeToString(p.TraceID[:]) + "-" + hex.EncodeToString(p.SpanID[:]) + "-" +
		hex.EncodeToString([]byte{p.Flags & 1})
}

// FromContext returns the span context of ctx, or the zero value if it has none.
func FromContext(ctx context.Context) Traceparent {
	s := trace.SpanContextFromContext(ctx)
	if !s.IsValid() {
		return Traceparent{}
	}
	return Traceparent{TraceID: s.TraceID(), SpanID: s.SpanID(), Flags: byte(s.TraceFlags())}
}

// Context returns a context in which p is the remote parent of new spans.
func (p Traceparent) Context(ctx context.Context) context.Context {
	return trace.ContextWithRemoteSpanContext(ctx, p.spanContext())
}

// Link returns a span link that points to p.
func (p Traceparent) Link() trace.Link { return trace.Link{SpanContext: p.spanContext()} }

// spanContext converts p to a remote OpenTelemetry span context.
func (p Traceparent) spanContext() trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: p.TraceID, SpanID: p.SpanID, TraceFlags: trace.TraceFlags(p.Flags), Remote: true,
	})
}
