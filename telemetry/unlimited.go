package telemetry

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/otlptranslator"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// UnlimitedMeter is like Meter, for metrics whose series are bounded by the configuration and can be many thousands.
// The SDK's cardinality limit does not apply to them, and Gather omits them, so they cost nothing until they are
// scraped or exported.
func (t *Telemetry) UnlimitedMeter(component string) metric.Meter {
	return t.unlimitedMetrics.Meter("quorumta/" + component)
}

// startUnlimitedMetrics creates the provider of UnlimitedMeter. If exporter is not nil, it returns the producer that
// adds these metrics to each export.
func (t *Telemetry) startUnlimitedMetrics(exporter sdkmetric.Exporter) (sdkmetric.Producer, error) {
	t.unlimitedRegistry = prometheus.NewRegistry()
	page, err := newMetricsPage(t.unlimitedRegistry, promexporter.WithoutTargetInfo())
	if err != nil {
		return nil, err
	}
	options := []sdkmetric.Option{sdkmetric.WithReader(page), sdkmetric.WithCardinalityLimit(0)}
	var producer sdkmetric.Producer
	if exporter != nil {
		reader := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(exporter.Temporality))
		options = append(options, sdkmetric.WithReader(reader))
		producer = readerProducer{reader}
	}
	t.unlimitedMetrics = sdkmetric.NewMeterProvider(options...)
	return producer, nil
}

// newMetricsPage returns a reader that serves a provider's metrics through a Prometheus registry.
func newMetricsPage(registry *prometheus.Registry, more ...promexporter.Option) (sdkmetric.Reader, error) {
	page, err := promexporter.New(append(more,
		promexporter.WithRegisterer(registry),
		// Pinned: the default has changed between releases, and dashboards
		// depend on the names.
		promexporter.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes),
		promexporter.WithoutScopeInfo(),
		promexporter.WithAggregationSelector(aggregation),
	)...)
	if err != nil {
		return nil, fmt.Errorf("cannot create the Prometheus exporter: %w", err)
	}
	return page, nil
}

// readerProducer passes the metrics of one provider to the reader of another.
type readerProducer struct{ reader sdkmetric.Reader }

// Produce implements sdkmetric.Producer.
func (p readerProducer) Produce(ctx context.Context) ([]metricdata.ScopeMetrics, error) {
	var collected metricdata.ResourceMetrics
	err := p.reader.Collect(ctx, &collected)
	return collected.ScopeMetrics, err
}
