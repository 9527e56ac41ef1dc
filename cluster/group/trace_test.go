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

	"quorumta/internal/tracing"
)

// Appends get spans only for recent entries whose proposer is sampled.
func TestOnlyRecentSampledAppendsAreTraced(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	g := &Group{o: Options{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")}}
	above := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
	named := encodeSpans(trace.ContextWithSpanContext(t.Context(), above))
	if encodeSpans(t.Context()) != nil || encodeSpans(trace.ContextWithSpanContext(t.Context(), above.WithTraceFlags(0))) != nil {
		t.Error("encodeSpans() of an unsampled span is not nil")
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

// An entry that several messages share appears in the trace of each.
func TestSharedEntryIsTracedForEachProposer(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	g := &Group{o: Options{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("")}}
	var proposers []trace.SpanContext
	for i := range byte(maxSpans + 1) {
		config := trace.SpanContextConfig{TraceID: trace.TraceID{1, i}, SpanID: trace.SpanID{2, i}, TraceFlags: trace.FlagsSampled, Remote: true}
		proposers = append(proposers, trace.NewSpanContext(config))
	}
	entry := &raft.Log{AppendedAt: time.Now(), Extensions: encodeSpans(tracing.WithBatch(t.Context(), proposers))}
	g.startAppendSpans([]*raft.Log{entry})(raft.RPCResponse{})
	if n := len(spans.Ended()); n != maxSpans {
		t.Fatalf("%d spans ended, want %d", n, maxSpans)
	}
	for i, span := range spans.Ended() {
		if !span.Parent().Equal(proposers[i]) {
			t.Errorf("span %d has parent %v, want %v", i, span.Parent(), proposers[i])
		}
	}
}
