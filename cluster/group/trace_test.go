package group

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

// Appends get spans only for recent entries whose proposer is sampled.
func TestOnlyRecentSampledAppendsAreTraced(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	g := &Group{o: Options{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")}}
	above := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
	named := encodeSpan(trace.ContextWithSpanContext(t.Context(), above))
	if encodeSpan(t.Context()) != nil || encodeSpan(trace.ContextWithSpanContext(t.Context(), above.WithTraceFlags(0))) != nil {
		t.Error("encodeSpan() of an unsampled span is not nil")
	}
	now := time.Now()
	if g.startAppendSpans([]*raft.Log{
		{AppendedAt: now}, {AppendedAt: now, Extensions: make([]byte, 8)}, {AppendedAt: now, Extensions: make([]byte, 17)},
		{AppendedAt: now.Add(-time.Minute), Extensions: named},
	}) != nil {
		t.Error("startAppendSpans() started spans for untraced or old entries")
	}
	for _, c := range []struct {
		resp raft.RPCResponse
		want codes.Code
	}{
		{raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: true}}, codes.Unset},
		{raft.RPCResponse{Response: &raft.AppendEntriesResponse{}}, codes.Error},
		{raft.RPCResponse{Error: errors.New("no disk")}, codes.Error},
	} {
		g.startAppendSpans([]*raft.Log{{AppendedAt: now}, {AppendedAt: now, Extensions: named}})(c.resp)
		all := spans.Ended()
		last := all[len(all)-1]
		if last.Parent().SpanID() != above.SpanID() || last.Parent().TraceID() != above.TraceID() || last.Status().Code != c.want {
			t.Errorf("response %+v: span has parent %v and status %v, want the proposer's span and %v", c.resp, last.Parent(), last.Status(), c.want)
		}
	}
	if n := len(spans.Ended()); n != 3 {
		t.Errorf("%d spans ended, want 3", n)
	}
}
