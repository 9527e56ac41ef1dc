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

// TestWhoseAppendsAreTraced: only of entries whose proposer is traced, and still waits.
func TestWhoseAppendsAreTraced(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	g := &Group{o: Options{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")}}
	above := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
	named := encodeSpan(trace.ContextWithSpanContext(t.Context(), above))
	if encodeSpan(t.Context()) != nil || encodeSpan(trace.ContextWithSpanContext(t.Context(), above.WithTraceFlags(0))) != nil {
		t.Error("an entry names a span that is not sampled")
	}
	now := time.Now()
	if g.startAppendSpans([]*raft.Log{
		{AppendedAt: now}, {AppendedAt: now, Extensions: make([]byte, 8)}, {AppendedAt: now, Extensions: make([]byte, 17)},
		{AppendedAt: now.Add(-time.Minute), Extensions: named},
	}) != nil {
		t.Error("what nobody waits for has a span")
	}
	for _, c := range []struct {
		answer raft.RPCResponse
		want   codes.Code
	}{
		{raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: true}}, codes.Unset},
		{raft.RPCResponse{Response: &raft.AppendEntriesResponse{}}, codes.Error},
		{raft.RPCResponse{Error: errors.New("no disk")}, codes.Error},
	} {
		g.startAppendSpans([]*raft.Log{{AppendedAt: now}, {AppendedAt: now, Extensions: named}})(c.answer)
		all := spans.Ended()
		last := all[len(all)-1]
		if last.Parent().SpanID() != above.SpanID() || last.Parent().TraceID() != above.TraceID() || last.Status().Code != c.want {
			t.Errorf("%+v: below %v, status %v", c.answer, last.Parent(), last.Status())
		}
	}
	if n := len(spans.Ended()); n != 3 {
		t.Errorf("%d spans", n)
	}
}
