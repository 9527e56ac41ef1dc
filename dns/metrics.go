package dns

import (
	"context"
	"errors"
	"time"

	"github.com/miekg/dns"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
)

type metrics struct {
	duration   metric.Float64Histogram
	queries    metric.Int64Counter
	prefetches metric.Int64Counter
	gauge      metric.Registration
}

// newMetrics registers the resolver's metrics. size returns the number of cache entries.
func newMetrics(meter metric.Meter, size func() int) (m metrics, err error) {
	if meter == nil {
		meter = otel.Meter("dns")
	}
	var errs [4]error
	m.duration, errs[0] = meter.Float64Histogram("quorumta_dns_lookup_duration",
		metric.WithUnit("s"),
		metric.WithDescription("Histogram: DNS lookup latency; by type, result, cached"))
	m.queries, errs[1] = meter.Int64Counter("quorumta_dns_questions",
		metric.WithDescription("Queries sent to DNS servers; by network, answered"))
	m.prefetches, errs[2] = meter.Int64Counter("quorumta_dns_prefetches",
		metric.WithDescription("Frequently used records that were refreshed before they expired"))
	entries, err := meter.Int64ObservableGauge("quorumta_dns_cache_entries",
		metric.WithDescription("Entries in the DNS cache"))
	errs[3] = err
	if err := errors.Join(errs[:]...); err != nil {
		return m, err
	}
	m.gauge, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(entries, int64(size()))
		return nil
	}, entries)
	return m, err
}

func (m metrics) close() { _ = m.gauge.Unregister() }

// traceLookup adds a lookup that has just ended to the caller's trace. A cache hit is only an event, of which a
// span keeps a limited number, because routing a long list makes thousands. It gets a span if it failed or
// waited for another caller's query.
func traceLookup(ctx context.Context, q question, err error, hit bool, elapsed time.Duration) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return
	}
	result := resultName(err)
	attributes := []attribute.KeyValue{
		attribute.String("dns.question.name", q.name), attribute.String("dns.question.type", dns.TypeToString[q.qtype]),
		attribute.String("quorumta.dns.result", result), attribute.Bool("quorumta.dns.cached", hit),
	}
	if result != "temporary" && result != "bogus" {
		err = nil
	}
	if hit && err == nil && elapsed < time.Millisecond {
		parent.AddEvent("dns", trace.WithAttributes(attributes...))
		return
	}
	_, span := tracing.StartClient(ctx, "dns", time.Now().Add(-elapsed))
	span.SetAttributes(attributes...)
	tracing.End(span, err)
}

// record observes the latency of a lookup and adds it to the caller's trace.
func (m metrics) record(ctx context.Context, q question, err error, hit bool, elapsed time.Duration) {
	traceLookup(ctx, q, err, hit, elapsed)
	m.duration.Record(ctx, elapsed.Seconds(), metric.WithAttributes(
		attribute.String("type", dns.TypeToString[q.qtype]),
		attribute.String("result", resultName(err)),
		attribute.Bool("cached", hit)))
}

// countQuery counts one query sent to a server.
func (m metrics) countQuery(ctx context.Context, network string, err error) {
	m.queries.Add(context.WithoutCancel(ctx), 1, metric.WithAttributes(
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
