package dns

import (
	"context"
	"errors"
	"time"

	"github.com/miekg/dns"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

type metrics struct {
	duration   metric.Float64Histogram
	questions  metric.Int64Counter
	prefetches metric.Int64Counter
	gauge      metric.Registration
}

// newMetrics registers the resolver's metrics. size returns the number of cache entries.
func newMetrics(meter metric.Meter, size func() int) (m metrics, err error) {
	if meter == nil {
		meter = otel.Meter("dns")
	}
	var faults [4]error
	m.duration, faults[0] = meter.Float64Histogram("quorumta_dns_lookup_duration",
		metric.WithUnit("s"),
		metric.WithDescription("Histogram: DNS lookup latency; by type, result, cached"))
	m.questions, faults[1] = meter.Int64Counter("quorumta_dns_questions",
		metric.WithDescription("Queries sent to DNS servers; by network, answered"))
	m.prefetches, faults[2] = meter.Int64Counter("quorumta_dns_prefetches",
		metric.WithDescription("Frequently used records that were refreshed before they expired"))
	entries, err := meter.Int64ObservableGauge("quorumta_dns_cache_entries",
		metric.WithDescription("Entries in the DNS cache"))
	faults[3] = err
	if err := errors.Join(faults[:]...); err != nil {
		return m, err
	}
	m.gauge, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(entries, int64(size()))
		return nil
	}, entries)
	return m, err
}

func (m metrics) close() { _ = m.gauge.Unregister() }

// record observes the latency of a lookup and adds a span to the caller's trace.
func (m metrics) record(ctx context.Context, q question, err error, hit bool, took time.Duration) {
	if above := trace.SpanFromContext(ctx); above.IsRecording() {
		_, span := above.TracerProvider().Tracer("quorumta/dns").Start(ctx, "dns",
			trace.WithTimestamp(time.Now().Add(-took)), trace.WithSpanKind(trace.SpanKindClient),
			trace.WithAttributes(
				attribute.String("dns.question.name", q.name), attribute.String("dns.question.type", dns.TypeToString[q.qtype]),
				attribute.String("quorumta.dns.result", resultName(err)), attribute.Bool("quorumta.dns.cached", hit)))
		if err != nil && resultName(err) == "temporary" {
			span.SetStatus(codes.Error, err.Error())
		}
		span.End()
	}
	m.duration.Record(ctx, took.Seconds(), metric.WithAttributes(
		attribute.String("type", dns.TypeToString[q.qtype]),
		attribute.String("result", resultName(err)),
		attribute.Bool("cached", hit)))
}

// countQuery counts one query sent to a server.
func (m metrics) countQuery(ctx context.Context, network string, err error) {
	m.questions.Add(context.WithoutCancel(ctx), 1, metric.WithAttributes(
		attribute.String("network", network), attribute.Bool("answered", err == nil)))
}

// resultName returns the value of the "result" label for a lookup error.
func resultName(err error) string {
	switch {
	case err == nil:
		return "found"
	case errors.Is(err, ErrNotFound):
		return "not_found"
	case errors.Is(err, ErrNoData):
		return "no_data"
	case errors.Is(err, ErrBogus):
		return "bogus"
	case isContextError(err):
		return "abandoned"
	}
	return "temporary"
}
