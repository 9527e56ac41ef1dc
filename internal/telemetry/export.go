package telemetry

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// protocol is how a signal is exported.
type protocol string

const (
	exportNone protocol = ""
	exportGRPC protocol = "grpc"
	exportHTTP protocol = "http/protobuf"
)

// exports is what the environment wants exported.
type exports struct {
	traces, metrics protocol
}

// settings reads the environment, and says what of it is not understood.
type settings struct {
	getenv func(string) string
	warn   func(what string)
}

// readExports reads the variables of OpenTelemetry's specification ("SDK
// Environment Variables" and "OTLP Exporter"). It differs in one point: an
// exporter is made only if an endpoint is set or the exporter is asked for by
// name, not by default; most relays have no collector on localhost. A value that
// is not known here counts as none, with a warning, as the specification wants.
func (s settings) readExports() exports {
	switch v := s.value("OTEL_SDK_DISABLED"); v {
	case "true":
		return exports{}
	case "", "false":
	default:
		s.warn("OTEL_SDK_DISABLED=" + v + ": expected true or false; using false")
	}
	for _, signal := range []string{"", "TRACES_", "METRICS_"} {
		name := "OTEL_EXPORTER_OTLP_" + signal + "COMPRESSION"
		if v := s.value(name); v != "" && v != "gzip" && v != "none" {
			s.warn(name + "=" + v + ": expected gzip or none; ignoring it")
		}
	}
	return exports{s.signal("TRACES"), s.signal("METRICS")}
}

// most are the highest values of variables that are numbers; the least is 1, but for
// limits, of which a negative one is none. The providers read them, and some break on
// others.
var most = map[string]int{
	"OTEL_BSP_SCHEDULE_DELAY": math.MaxInt32, "OTEL_BSP_EXPORT_TIMEOUT": math.MaxInt32,
	"OTEL_BSP_MAX_QUEUE_SIZE": 1_000_000, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": 1_000_000,
	"OTEL_METRIC_EXPORT_INTERVAL": math.MaxInt32, "OTEL_METRIC_EXPORT_TIMEOUT": math.MaxInt32,
	"OTEL_EXPORTER_OTLP_TIMEOUT": math.MaxInt32, "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT": math.MaxInt32,
	"OTEL_EXPORTER_OTLP_METRICS_TIMEOUT": math.MaxInt32,
	"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT":    math.MaxInt32, "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT": math.MaxInt32,
	"OTEL_SPAN_EVENT_COUNT_LIMIT": math.MaxInt32, "OTEL_SPAN_LINK_COUNT_LIMIT": math.MaxInt32,
	"OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT": math.MaxInt32, "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT": math.MaxInt32,
}

// checkNumbers takes those out of the environment that no provider can honour, so
// that its own value counts.
func (s settings) checkNumbers() {
	for _, name := range slices.Sorted(maps.Keys(most)) {
		v := strings.TrimSpace(s.getenv(name))
		if n, err := strconv.Atoi(v); v != "" && (err != nil || n < 1 && !strings.HasSuffix(name, "_LIMIT") || n > most[name]) {
			s.warn(fmt.Sprintf("%s=%s: expected a number between 1 and %d; ignoring it", name, v, most[name]))
			_ = os.Unsetenv(name)
		}
	}
}

// value is that of a variable whose values are words, in which case does not count.
func (s settings) value(name string) string {
	return strings.ToLower(strings.TrimSpace(s.getenv(name)))
}

// signal is how one is exported.
func (s settings) signal(signal string) protocol {
	specific := func(key string) (name, value string) {
		name = "OTEL_EXPORTER_OTLP_" + signal + "_" + key
		if v := s.value(name); v != "" {
			return name, v
		}
		name = "OTEL_EXPORTER_OTLP_" + key
		return name, s.value(name)
	}
	wanted, none := false, false
	for word := range strings.SplitSeq(s.value("OTEL_"+signal+"_EXPORTER"), ",") {
		switch word = strings.TrimSpace(word); word {
		case "":
		case "otlp":
			wanted = true
		case "none":
			none = true
		case "prometheus": // its page is there anyway
			none = signal == "METRICS"
			if none {
				continue
			}
			fallthrough
		default:
			s.warn("OTEL_" + signal + "_EXPORTER=" + word + ": expected otlp or none; ignoring it")
		}
	}
	_, endpoint := specific("ENDPOINT")
	if !wanted && (none || endpoint == "") {
		return exportNone
	}
	usual := exportGRPC
	if speaksHTTP(endpoint) {
		usual = exportHTTP
	}
	switch name, p := specific("PROTOCOL"); protocol(p) {
	case exportGRPC, exportHTTP:
		return protocol(p)
	case "http/json":
		s.warn(name + "=http/json: expected grpc or http/protobuf; using http/protobuf")
		return exportHTTP
	case "":
	default:
		s.warn(fmt.Sprintf("%s=%s: expected grpc or http/protobuf; using %s", name, p, usual))
	}
	return usual
}

// speaksHTTP reports whether an endpoint is one for HTTP: gRPC has no path, and collectors have
// port 4318 for HTTP.
func speaksHTTP(endpoint string) bool {
	u, err := url.Parse(endpoint)
	return err == nil && (u.Port() == "4318" || strings.Trim(u.Path, "/") != "")
}

// checkEndpoints completes addresses without a scheme. The exporters would take the host of
// collector:4317 for one, and send to nobody.
func (s settings) checkEndpoints() {
	for _, signal := range []string{"", "TRACES_", "METRICS_"} {
		name := "OTEL_EXPORTER_OTLP_" + signal + "ENDPOINT"
		v := strings.TrimSpace(s.getenv(name))
		if _, _, err := net.SplitHostPort(v); err != nil || strings.Contains(v, "/") {
			continue
		}
		s.warn(fmt.Sprintf("%s=%s: expected a URL; using http://%s", name, v, v))
		_ = os.Setenv(name, "http://"+v)
	}
}

// gathering is how long spans gather before they are sent, where nobody says: what a
// node has accepted must not be missing in its message's trace because it died soon
// after.
const gathering = 250 * time.Millisecond

// batches are what the environment leaves open of how spans are sent.
func batches(getenv func(string) string) []sdktrace.BatchSpanProcessorOption {
	if getenv == nil {
		getenv = os.Getenv
	}
	if getenv("OTEL_BSP_SCHEDULE_DELAY") != "" {
		return nil
	}
	return []sdktrace.BatchSpanProcessorOption{sdktrace.WithBatchTimeout(gathering)}
}

// traceExporter is nil if none is wanted. Endpoint, headers, certificates and
// time-outs are read from the environment by the exporters.
func (e exports) traceExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	switch e.traces {
	case exportGRPC:
		return otlptracegrpc.New(ctx)
	case exportHTTP:
		return otlptracehttp.New(ctx)
	}
	return nil, nil
}

// metricExporter is nil if none is wanted.
func (e exports) metricExporter(ctx context.Context) (sdkmetric.Exporter, error) {
	switch e.metrics {
	case exportGRPC:
		return otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithAggregationSelector(exported(os.Getenv)))
	case exportHTTP:
		return otlpmetrichttp.New(ctx, otlpmetrichttp.WithAggregationSelector(exported(os.Getenv)))
	}
	return nil, nil
}

// exported is the aggregation of what is exported: with the histograms that the environment asks for.
func exported(getenv func(string) string) sdkmetric.AggregationSelector {
	if !strings.EqualFold(strings.TrimSpace(getenv("OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION")), "base2_exponential_bucket_histogram") {
		return aggregation
	}
	return func(kind sdkmetric.InstrumentKind) sdkmetric.Aggregation {
		if kind == sdkmetric.InstrumentKindHistogram {
			return sdkmetric.AggregationBase2ExponentialHistogram{MaxSize: 160, MaxScale: 20}
		}
		return aggregation(kind)
	}
}
