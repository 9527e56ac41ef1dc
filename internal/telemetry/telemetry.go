package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/contrib/instrumentation/runtime"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Options says who speaks, and how it logs. Where spans and metrics are sent
// is said by the environment alone (see Start).
type Options struct {
	// Service and Version name the program; OTEL_SERVICE_NAME goes before.
	Service string
	Version string
	// Node is the cluster member's name: the resource's service.instance.id,
	// and "node" in every line of the log.
	Node string
	// LogFormat is "json" or "text"; "" means json.
	LogFormat string
	// LogLevel is the lowest level that is logged.
	LogLevel slog.Leveler
	// LogTo takes the log; nil means standard error.
	LogTo io.Writer
	// LogRanked: each line begins with its priority, as sd-daemon(3) has it. To systemd's
	// journal at standard error lines go so anyway.
	LogRanked bool
	// LogHandler makes the handler of a format that LogFormat has no name for: it gives its
	// lines, with their ends, to put, which never waits. nil: LogFormat says it.
	LogHandler func(put func(slog.Level, []byte), o *slog.HandlerOptions) slog.Handler
	// Getenv reads the environment; nil means os.Getenv. The exporters' own
	// settings (headers, certificates, time-outs) are read from the process's
	// environment in any case.
	Getenv func(string) string
}

// Telemetry is the program's providers.
type Telemetry struct {
	log      *slog.Logger
	lines    *lines // of the log
	traces   *sdktrace.TracerProvider
	metrics  meterProvider
	registry *prometheus.Registry
	exports  exports
}

// meterProvider is the SDK's. Its type would have each importer compile the SDK's generic code anew.
type meterProvider interface {
	metric.MeterProvider
	ForceFlush(context.Context) error
	Shutdown(context.Context) error
}

// secondBounds are the buckets of histograms that name none of their own: they
// are all in seconds, from a fast fsync to a client's patience.
var secondBounds = []float64{
	0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300,
}

// Start makes the providers. Of the environment it honours OTEL_SDK_DISABLED,
// OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_TRACES_SAMPLER and its
// argument, OTEL_TRACES_EXPORTER and OTEL_METRICS_EXPORTER (otlp or none),
// OTEL_EXPORTER_OTLP_PROTOCOL (grpc, the default, or http/protobuf) and everything that
// starts with OTEL_EXPORTER_OTLP_, each also for traces and metrics alone.
// Without an endpoint nothing is exported. Settings that it cannot honour are
// warned of and ignored; a collector that does not answer is no failure.
func Start(ctx context.Context, o Options) (*Telemetry, error) {
	log, lines, err := newLog(o)
	if err != nil {
		return nil, err
	}
	t := &Telemetry{log: log, lines: lines, registry: prometheus.NewRegistry()}
	if o.Getenv == nil {
		o.Getenv = os.Getenv
	}
	complain(log) // also of what the providers read from the environment
	environment := settings{o.Getenv, func(what string) { log.Warn(what) }}
	environment.checkNumbers()
	environment.checkEndpoints()
	t.exports = environment.readExports()
	who := identity(ctx, o, log)
	if err := t.startTraces(ctx, who, batches(o.Getenv)); err != nil {
		return nil, err
	}
	if err := t.startMetrics(ctx, who); err != nil {
		return nil, errors.Join(err, t.traces.Shutdown(ctx))
	}
	return t, nil
}

// identity is the resource that all signals belong to.
func identity(ctx context.Context, o Options, log *slog.Logger) *resource.Resource {
	// The environment comes last, so that it wins.
	r, err := resource.New(ctx,
		resource.WithTelemetrySDK(),
		resource.WithHost(),
		resource.WithProcessPID(),
		resource.WithAttributes(
			attribute.String("service.name", o.Service),
			attribute.String("service.version", o.Version),
			attribute.String("service.instance.id", o.Node),
		),
		resource.WithFromEnv(),
	)
	if err != nil { // the host's name is not known, or the like
		log.Warn("ignoring invalid entries in OTEL_RESOURCE_ATTRIBUTES", "error", err)
	}
	return r
}

func (t *Telemetry) startTraces(ctx context.Context, who *resource.Resource, batches []sdktrace.BatchSpanProcessorOption) error {
	// The sampler and the batches' limits are read from the environment by
	// the provider itself.
	options := []sdktrace.TracerProviderOption{sdktrace.WithResource(who)}
	exporter, err := t.exports.traceExporter(ctx)
	if err != nil {
		return fmt.Errorf("cannot create the trace exporter: %w", err)
	}
	if exporter == nil {
		// Spans nobody will see are not recorded; contexts still pass through.
		options = append(options, sdktrace.WithSampler(sdktrace.NeverSample()))
	} else {
		options = append(options, sdktrace.WithBatcher(exporter, batches...))
	}
	t.traces = sdktrace.NewTracerProvider(options...)
	return nil
}

func (t *Telemetry) startMetrics(ctx context.Context, who *resource.Resource) error {
	page, err := promexporter.New(
		promexporter.WithRegisterer(t.registry),
		// Pinned: the default has changed between releases, and dashboards
		// depend on the names.
		promexporter.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes),
		promexporter.WithoutScopeInfo(),
		promexporter.WithAggregationSelector(aggregation),
	)
	if err != nil {
		return fmt.Errorf("cannot create the Prometheus exporter: %w", err)
	}
	options := []sdkmetric.Option{sdkmetric.WithResource(who), sdkmetric.WithReader(page)}
	exporter, err := t.exports.metricExporter(ctx)
	if err != nil {
		return fmt.Errorf("cannot create the metric exporter: %w", err)
	}
	if exporter != nil {
		options = append(options, sdkmetric.WithReader(sdkmetric.NewPeriodicReader(exporter)))
	}
	t.metrics = sdkmetric.NewMeterProvider(options...)
	err = errors.Join(
		t.countLines(),
		runtime.Start(runtime.WithMeterProvider(t.metrics)),
		t.registry.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	)
	if err != nil {
		return fmt.Errorf("cannot start the process metrics: %w", errors.Join(err, t.metrics.Shutdown(ctx)))
	}
	return nil
}

// countLines counts what the log has lost.
func (t *Telemetry) countLines() error {
	_, err := t.Meter("log").Int64ObservableCounter("quorumta_log_dropped_lines",
		metric.WithDescription("Log lines dropped because the log destination was too slow or unavailable"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(t.lines.Dropped())
			return nil
		}))
	return err
}

// aggregation is the SDK's own choice, but for the buckets of histograms.
func aggregation(kind sdkmetric.InstrumentKind) sdkmetric.Aggregation {
	if kind == sdkmetric.InstrumentKindHistogram {
		return sdkmetric.AggregationExplicitBucketHistogram{Boundaries: secondBounds}
	}
	return sdkmetric.DefaultAggregationSelector(kind)
}

// Log is the program's logger.
func (t *Telemetry) Log() *slog.Logger { return t.log }

// Lose counts lines of the log that were lost before they came to it.
func (t *Telemetry) Lose(lines int64) { t.lines.Lose(lines) }

// Tracer is a room's tracer.
func (t *Telemetry) Tracer(room string) trace.Tracer { return t.traces.Tracer("quorumta/" + room) }

// Meter is a room's meter. Instruments are named quorumta_<room>_… in base
// units; the page adds _seconds, _bytes and _total where the name lacks them.
func (t *Telemetry) Meter(room string) metric.Meter { return t.metrics.Meter("quorumta/" + room) }

// Install makes these the process's providers and logger, for code that asks
// for the global ones.
// Main calls it, once.
func (t *Telemetry) Install() {
	slog.SetDefault(t.log)
	otel.SetTracerProvider(t.traces)
	otel.SetMeterProvider(t.metrics)
	otel.SetTextMapPropagator(propagation.TraceContext{})
}

// Flush writes the lines of the log that wait, and sends what has gathered, as
// far as ctx allows.
func (t *Telemetry) Flush(ctx context.Context) error {
	t.lines.Flush()
	return errors.Join(t.traces.ForceFlush(ctx), t.metrics.ForceFlush(ctx))
}

// Shutdown sends what has gathered and stops, at the latest when ctx ends.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	defer t.lines.Flush()
	return errors.Join(t.traces.Shutdown(ctx), t.metrics.Shutdown(ctx))
}
