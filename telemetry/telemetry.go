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
	"go.opentelemetry.io/contrib/instrumentation/runtime"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
)

// Options identifies the process and configures logging. The export of spans and metrics is configured only
// through the environment (see Start).
type Options struct {
	// Service and Version identify the program. OTEL_SERVICE_NAME overrides Service.
	Service string
	Version string
	// Node is the cluster member's name: the resource's service.instance.id,
	// and "node" in every line of the log.
	Node string
	// LogFormat is "json" or "text"; "" means json.
	LogFormat string
	// LogLevel is the lowest level that is logged.
	LogLevel slog.Leveler
	// LogTo receives the log. The default is standard error.
	LogTo io.Writer
	// LogPriorityPrefix prefixes each line with its priority (sd-daemon(3)). This is automatic if standard error is
	// the systemd journal.
	LogPriorityPrefix bool
	// LogHandler, if set, overrides LogFormat. The handler that it returns passes complete lines to put, which
	// never blocks.
	LogHandler func(put func(slog.Level, []byte), o *slog.HandlerOptions) slog.Handler
	// Getenv reads the environment and defaults to os.Getenv. The exporters always read their own settings
	// (headers, certificates, timeouts) from the process environment.
	Getenv func(string) string
}

// Telemetry holds the process's logger and its trace and metric providers.
type Telemetry struct {
	log           *slog.Logger
	lines         *lineWriter // writes the log
	traces        *sdktrace.TracerProvider
	metrics       meterProvider
	registry      *prometheus.Registry
	exports       exports
	caughtUp      func() error // nil if /caughtupz is not served
	fallbackReady func() error // nil if /readyz ignores the parameter "fallback"
	vrrpRank      func() int   // nil if /vrrp-rank is not served
	// onFallbackCheck is nil unless OnFallbackCheck has been called.
	onFallbackCheck func(value string)
	// propagator reads and writes the trace context of API requests and messages.
	propagator propagation.TextMapPropagator
	// These serve UnlimitedMeter. The provider has no goroutine or buffer, so it needs no shutdown.
	unlimitedMetrics  metric.MeterProvider
	unlimitedRegistry *prometheus.Registry
}

// meterProvider abstracts the SDK's provider. Using the concrete type would make every importer recompile the
// SDK's generic code.
type meterProvider interface {
	metric.MeterProvider
	ForceFlush(context.Context) error
	Shutdown(context.Context) error
}

// latencyBucketsSeconds are the default histogram buckets, in seconds. They range from a fast fsync to a client
// timeout.
var latencyBucketsSeconds = []float64{
	0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300,
}

// Start creates the logger and the trace and metric providers. It honors OTEL_SDK_DISABLED, OTEL_SERVICE_NAME,
// OTEL_RESOURCE_ATTRIBUTES, OTEL_PROPAGATORS, OTEL_TRACES_SAMPLER and its argument, OTEL_TRACES_EXPORTER and
// OTEL_METRICS_EXPORTER (otlp or none), and all OTEL_EXPORTER_OTLP_ variables with their per-signal forms. The
// protocol is grpc (the default) or http/protobuf. Nothing is exported unless an endpoint is set or the
// exporter is named. Unsupported settings are ignored with a warning, and an unreachable collector is not an
// error.
func Start(ctx context.Context, o Options) (*Telemetry, error) {
	log, lines, err := newLog(o)
	if err != nil {
		return nil, err
	}
	t := &Telemetry{log: log, lines: lines, registry: prometheus.NewRegistry()}
	if o.Getenv == nil {
		o.Getenv = os.Getenv
	}
	diagnostics := logOTelDiagnostics(log) // also covers the variables that the providers read themselves
	environment := envSettings{o.Getenv, func(message string) { log.Warn(message) }}
	environment.unsetInvalidNumbers()
	environment.addEndpointSchemes()
	t.exports = environment.readExports()
	t.propagator = environment.propagator()
	for _, warning := range InsecureWarnings(o.Getenv) {
		log.Warn(warning)
	}
	environment.applyInsecure("TRACES", t.exports.traces)
	environment.applyInsecure("METRICS", t.exports.metrics)
	res := newResource(ctx, o, log)
	if err := t.startTraces(ctx, res, batchOptions(o.Getenv)); err != nil {
		return nil, err
	}
	if err := t.startMetrics(ctx, res); err != nil {
		return nil, errors.Join(err, t.traces.Shutdown(ctx))
	}
	diagnostics.enable()
	return t, nil
}

// newResource returns the OpenTelemetry resource that identifies this node in all signals.
func newResource(ctx context.Context, o Options, log *slog.Logger) *resource.Resource {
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
	if err != nil { // a partial resource is still usable
		log.Warn("ignoring invalid entries in OTEL_RESOURCE_ATTRIBUTES", "error", err)
	}
	return r
}

// startTraces creates the tracer provider and its exporter, if any.
func (t *Telemetry) startTraces(ctx context.Context, res *resource.Resource, batches []sdktrace.BatchSpanProcessorOption) error {
	// The provider reads the sampler and the batch limits from the environment.
	options := []sdktrace.TracerProviderOption{sdktrace.WithResource(res)}
	exporter, err := t.exports.traceExporter(ctx)
	if err != nil {
		return fmt.Errorf("cannot create the trace exporter: %w", err)
	}
	if exporter == nil {
		// Do not record spans that are not exported. New traces still get IDs for the log.
		options = append(options, sdktrace.WithSampler(sdktrace.NeverSample()))
	} else {
		options = append(options, sdktrace.WithBatcher(exporter, batches...))
	}
	t.traces = sdktrace.NewTracerProvider(options...)
	return nil
}

// startMetrics creates the meter provider with its Prometheus and optional OTLP readers, and registers the
// process metrics.
func (t *Telemetry) startMetrics(ctx context.Context, res *resource.Resource) error {
	page, err := newMetricsPage(t.registry)
	if err != nil {
		return err
	}
	options := []sdkmetric.Option{sdkmetric.WithResource(res), sdkmetric.WithReader(page)}
	exporter, err := t.exports.metricExporter(ctx)
	if err != nil {
		return fmt.Errorf("cannot create the metric exporter: %w", err)
	}
	unlimited, err := t.startUnlimitedMetrics(exporter)
	if err != nil {
		return err
	}
	if exporter != nil {
		options = append(options, sdkmetric.WithReader(sdkmetric.NewPeriodicReader(exporter, sdkmetric.WithProducer(unlimited))))
	}
	t.metrics = sdkmetric.NewMeterProvider(options...)
	err = errors.Join(
		t.registerDroppedLinesMetric(),
		runtime.Start(runtime.WithMeterProvider(t.metrics)),
		t.registry.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	)
	if err != nil {
		return fmt.Errorf("cannot start the process metrics: %w", errors.Join(err, t.metrics.Shutdown(ctx)))
	}
	return nil
}

// registerDroppedLinesMetric registers the counter of lost log lines.
func (t *Telemetry) registerDroppedLinesMetric() error {
	_, err := t.Meter("log").Int64ObservableCounter("quorumta_log_dropped_lines",
		metric.WithDescription("Log lines dropped because the log destination was too slow or unavailable"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(t.lines.Dropped())
			return nil
		}))
	return err
}

// aggregation returns the SDK's default aggregation, except that histograms use latencyBucketsSeconds.
func aggregation(kind sdkmetric.InstrumentKind) sdkmetric.Aggregation {
	if kind == sdkmetric.InstrumentKindHistogram {
		return sdkmetric.AggregationExplicitBucketHistogram{Boundaries: latencyBucketsSeconds}
	}
	return sdkmetric.DefaultAggregationSelector(kind)
}

// Log returns the process's logger.
func (t *Telemetry) Log() *slog.Logger { return t.log }

// CountLostLines records log lines that were dropped before they reached the logger.
func (t *Telemetry) CountLostLines(lines int64) { t.lines.CountLost(lines) }

// Tracer returns the tracer for a component.
func (t *Telemetry) Tracer(component string) trace.Tracer {
	tracer := t.traces.Tracer("quorumta/" + component)
	if t.exports.traces == exportNone {
		return tracing.PassthroughTracer{Tracer: tracer}
	}
	return tracer
}

// Propagator returns the formats in which trace context is exchanged with other systems.
func (t *Telemetry) Propagator() propagation.TextMapPropagator { return t.propagator }

// Meter returns the meter for a component. Instruments are named quorumta_<component>_… and use base units.
// The Prometheus exporter appends _seconds, _bytes and _total where they are missing.
func (t *Telemetry) Meter(component string) metric.Meter {
	return t.metrics.Meter("quorumta/" + component)
}

// Install sets the global logger, providers and propagator. Main calls it once.
func (t *Telemetry) Install() {
	slog.SetDefault(t.log)
	otel.SetTracerProvider(t.traces)
	otel.SetMeterProvider(t.metrics)
	otel.SetTextMapPropagator(t.propagator)
}

// Flush writes the buffered log lines, and exports pending spans and metrics until ctx is done.
func (t *Telemetry) Flush(ctx context.Context) error {
	t.lines.Flush()
	return errors.Join(t.traces.ForceFlush(ctx), t.metrics.ForceFlush(ctx))
}

// Shutdown exports pending data and stops the providers, giving up when ctx is done. It then flushes the log.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	defer t.lines.Flush()
	return errors.Join(t.traces.Shutdown(ctx), t.metrics.Shutdown(ctx))
}
