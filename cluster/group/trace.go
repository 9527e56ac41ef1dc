package group

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

const (
	// If the proposer's span is sampled, the entry's Extensions carry its context, so that followers can
	// record child spans. The length distinguishes it from the other uses of Extensions, checkpoints and
	// checksums.
	//
	//	| trace id | span id | flags |
	//	| 16       | 8       | 1     |
	traceLength = 16 + 8 + 1

	// maxTraceAge is the age after which an entry gets no span, because no client waits for a replica that is
	// catching up.
	maxTraceAge = 10 * time.Second
)

// encodeSpan encodes the span context in ctx for an entry's Extensions. It returns nil if the span is not
// sampled.
func encodeSpan(ctx context.Context) []byte {
	c := trace.SpanContextFromContext(ctx)
	if !c.IsSampled() {
		return nil
	}
	id, span := c.TraceID(), c.SpanID()
	return append(append(append(make([]byte, 0, traceLength), id[:]...), span[:]...), byte(c.TraceFlags()))
}

// decodeSpan returns the span context in an entry's Extensions, if there is one.
func decodeSpan(l *raft.Log) (trace.SpanContext, bool) {
	if l.Type != raft.LogCommand || len(l.Extensions) != traceLength {
		return trace.SpanContext{}, false
	}
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(l.Extensions[:16]), SpanID: trace.SpanID(l.Extensions[16:24]),
		TraceFlags: trace.TraceFlags(l.Extensions[24]), Remote: true,
	}), true
}

// startAppendSpans starts a span for each traced entry that a follower has received. The returned function,
// which is nil if there are no spans, ends them when the follower responds, after storing and syncing the
// entries.
func (g *Group) startAppendSpans(entries []*raft.Log) (onResponse func(raft.RPCResponse)) {
	if g.o.Tracer == nil {
		return nil
	}
	var spans []trace.Span
	for _, l := range entries {
		above, ok := decodeSpan(l)
		if !ok || time.Since(l.AppendedAt).Abs() > maxTraceAge {
			continue
		}
		_, span := g.o.Tracer.Start(trace.ContextWithRemoteSpanContext(context.Background(), above), "raft.append", trace.WithAttributes(
			attribute.Int("quorumta.shard", int(g.o.Shard)), attribute.Int("quorumta.entry.size", len(l.Data))))
		spans = append(spans, span)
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
