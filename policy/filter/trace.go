package filter

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/internal/tracing"
	"quorumta/policy"
)

// minTracedWrite is how long a filter must block the transfer of a message before that gets a span.
const minTracedWrite = 50 * time.Millisecond

// traceCall records a call of the filter that began at the given time and has just returned. step is envelope,
// transfer or content. A call that was canceled because its result is not needed has not failed.
func (n *Configured) traceCall(ctx context.Context, step string, start time.Time, verdict policy.Verdict, err error) {
	_, span := tracing.StartAt(ctx, "filter", start)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attribute.String("quorumta.filter", n.Name), attribute.String("quorumta.filter.step", step),
		attribute.String("verdict", string(verdict)))
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	tracing.End(span, err)
}

// traceTransfer records a write to the filter that began at the given time, if it was slow.
func (n *Configured) traceTransfer(ctx context.Context, start time.Time) {
	if time.Since(start) >= minTracedWrite {
		n.traceCall(ctx, "transfer", start, "", nil)
	}
}
