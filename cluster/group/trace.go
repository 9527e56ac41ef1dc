package group

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
)

const (
	// An entry's Extensions carry the contexts of the sampled spans that proposed it, one after another, so that
	// followers can record child spans. The length distinguishes them from the other uses of Extensions,
	// checkpoints and checksums.
	//
	//	| trace id | span id | flags |
	//	| 16       | 8       | 1     |
	traceLength = 16 + 8 + 1
	// maxSpans keeps the Extensions short enough for the log store to put a large entry in a bulk file.
	maxSpans = 20

	// maxTraceAge is the age after which an entry gets no span, because no client waits for a replica that is
	// catching up.
	maxTraceAge = 10 * time.Second
)

// encodeSpans encodes the sampled spans in ctx for an entry's Extensions. It returns nil if there are none.
func encodeSpans(ctx context.Context) (encoded []byte) {
	spans := tracing.BatchSpans(ctx)
	for _, c := range spans[:min(len(spans), maxSpans)] {
		id := c.TraceID()
		span := c.SpanID()
		encoded = append(encoded, id[:]...)
		encoded = append(encoded, span[:]...)
		encoded = append(encoded, byte(c.TraceFlags()))
	}
	return encoded
}

// decodeSpans returns the span contexts in an entry's Extensions.
func decodeSpans(l *raft.Log) (spans []trace.SpanContext) {
	if l.Type != raft.LogCommand || len(l.Extensions)%traceLength != 0 {
		return nil
	}
	for b := range slices.Chunk(l.Extensions, traceLength) {
		spans = append(spans, trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID(b[:16]), SpanID: trace.SpanID(b[16:24]), TraceFlags: trace.TraceFlags(b[24]), Remote: true,
		}))
	}
	return spans
}

// startAppendSpans starts a span in each trace of the entries that a follower has received. The returned function,
// which is nil if there are no spans, ends them when the follower responds, after storing and syncing the
// entries.
func (g *Group) startAppendSpans(entries []*raft.Log) (onResponse func(raft.RPCResponse)) {
	if g.o.Tracer == nil {
		return nil
	}
	var spans []trace.Span
	for _, l := range entries {
		parents := decodeSpans(l)
		if parents == nil || time.Since(l.AppendedAt).Abs() > maxTraceAge {
			continue
		}
		for _, parent := range parents {
			_, span := g.o.Tracer.Start(trace.ContextWithRemoteSpanContext(context.Background(), parent), "raft.append", trace.WithAttributes(
				attribute.Int("quorumta.shard", int(g.o.Shard)), attribute.Int("quorumta.entry.size", len(l.Data))))
			spans = append(spans, span)
		}
	}
	if spans == nil {
		return nil
	}
	return func(a raft.RPCResponse) {
		reason := ""
		if r, ok := a.Response.(*raft.AppendEntriesResponse); a.Error != nil {
			reason = a.Error.Error()
		} else if ok && !r.Success {
			reason = "refused"
		}
		for _, span := range spans {
			if reason != "" {
				span.SetStatus(codes.Error, reason)
			}
			span.End()
		}
	}
}
