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

	"go.opentelemetry.io/contrib/propagators/autoprop"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// protocol is the OTLP transport of a signal.
type protocol string

const (
	exportNone protocol = ""
	exportGRPC protocol = "grpc"
	exportHTTP protocol = "http/protobuf"
)

// exports holds the export protocol of each signal.
type exports struct {
	traces, metrics protocol
}

// envSettings reads OpenTelemetry's environment variables and warns about invalid values.
type envSettings struct {
	getenv func(string) string
	warn   func(message string)
}

// readExports returns the export protocols selected by the variables of the OpenTelemetry specification ("SDK
// Environment Variables" and "OTLP Exporter"). Unlike the specification, it exports only if an endpoint is set
// or the exporter is named, because most relays have no collector on localhost. Unknown values are ignored
// with a warning, as the specification requires.
func (s envSettings) readExports() exports {
	switch v := s.keyword("OTEL_SDK_DISABLED"); v {
	case "true":
		return exports{}
	case "", "false": // the SDK is enabled
	default:
		s.warn("OTEL_SDK_DISABLED=" + v + ": expected true or false; using false")
	}
	for _, signal := range []string{"", "TRACES_", "METRICS_"} {
		name := "OTEL_EXPORTER_OTLP_" + signal + "COMPRESSION"
		if v := s.keyword(name); v != "" && v != "gzip" && v != "none" {
			s.warn(name + "=" + v + ": expected gzip or none; ignoring it")
		}
	}
	return exports{s.signalProtocol("TRACES"), s.signalProtocol("METRICS")}
}

// numericEnvMax holds the maximum of each numeric variable. The minimum is 1, except for limits, where a
// negative value means unlimited. The SDK reads these variables itself and fails on some other values.
var numericEnvMax = map[string]int{
	"OTEL_BSP_SCHEDULE_DELAY": math.MaxInt32, "OTEL_BSP_EXPORT_TIMEOUT": math.MaxInt32,
	"OTEL_BSP_MAX_QUEUE_SIZE": 1_000_000, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": 1_000_000,
	"OTEL_METRIC_EXPORT_INTERVAL": math.MaxInt32, "OTEL_METRIC_EXPORT_TIMEOUT": math.MaxInt32,
	"OTEL_EXPORTER_OTLP_TIMEOUT": math.MaxInt32, "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT": math.MaxInt32,
	"OTEL_EXPORTER_OTLP_METRICS_TIMEOUT": math.MaxInt32,
	"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT":    math.MaxInt32, "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT": math.MaxInt32,
	"OTEL_SPAN_EVENT_COUNT_LIMIT": math.MaxInt32, "OTEL_SPAN_LINK_COUNT_LIMIT": math.MaxInt32,
	"OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT": math.MaxInt32, "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT": math.MaxInt32,
}

// unsetInvalidNumbers removes invalid or out-of-range numeric variables from the environment, so that the SDK
// uses its defaults.
func (s envSettings) unsetInvalidNumbers() {
	for _, name := range slices.Sorted(maps.Keys(numericEnvMax)) {
		v := strings.TrimSpace(s.getenv(name))
		// A limit may be 0 or negative.
		if n, err := strconv.Atoi(v); v != "" && (err != nil || (n < 1 && !strings.HasSuffix(name, "_LIMIT")) || n > numericEnvMax[name]) {
			s.warn(fmt.Sprintf("%s=%s: expected a number between 1 and %d; ignoring it", name, v, numericEnvMax[name]))
			_ = os.Unsetenv(name)
		}
	}
}

// keyword returns a variable's value, trimmed and in lowercase.
func (s envSettings) keyword(name string) string {
	return strings.ToLower(strings.TrimSpace(s.getenv(name)))
}

// exporterSetting returns the name and keyword of a signal's OTLP exporter variable, or of the variable for all
// signals if that one is not set.
func (s envSettings) exporterSetting(signal, key string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_" + signal + "_" + key
	if v := s.keyword(name); v != "" {
		return name, v
	}
	name = "OTEL_EXPORTER_OTLP_" + key
	return name, s.keyword(name)
}

// propagator returns the propagators that OTEL_PROPAGATORS lists. The default is W3C Trace Context.
func (s envSettings) propagator() propagation.TextMapPropagator {
	names := strings.FieldsFunc(s.keyword("OTEL_PROPAGATORS"), func(r rune) bool { return r == ',' || r == ' ' })
	if len(names) == 0 {
		return propagation.TraceContext{}
	}
	p, err := autoprop.TextMapPropagator(names...)
	if err != nil {
		s.warn("OTEL_PROPAGATORS: " + err.Error() + "; expected tracecontext, baggage, b3, b3multi, jaeger, xray, ottrace or none")
	}
	if p == nil {
		return propagation.TraceContext{}
	}
	return p
}

// signalProtocol returns the export protocol for a signal ("TRACES" or "METRICS"), or exportNone.
func (s envSettings) signalProtocol(signal string) protocol {
	wanted := false
	none := false
	for word := range strings.SplitSeq(s.keyword("OTEL_"+signal+"_EXPORTER"), ",") {
		word = strings.TrimSpace(word)
		switch word {
		case "": // unset, or an empty list item
		case "otlp":
			wanted = true
		case "none":
			none = true
		case "prometheus": // /metrics is always served
			none = signal == "METRICS"
			if none {
				continue
			}
			fallthrough
		default:
			s.warn("OTEL_" + signal + "_EXPORTER=" + word + ": expected otlp or none; ignoring it")
		}
	}
	_, endpoint := s.exporterSetting(signal, "ENDPOINT")
	if !wanted && (none || endpoint == "") {
		return exportNone
	}
	defaultProtocol := exportGRPC
	if isHTTPEndpoint(endpoint) {
		defaultProtocol = exportHTTP
	}
	switch name, p := s.exporterSetting(signal, "PROTOCOL"); protocol(p) {
	case exportGRPC, exportHTTP:
		return protocol(p)
	case "http/json":
		s.warn(name + "=http/json: expected grpc or http/protobuf; using http/protobuf")
		return exportHTTP
	case "":
		return defaultProtocol
	default:
		s.warn(fmt.Sprintf("%s=%s: expected grpc or http/protobuf; using %s", name, p, defaultProtocol))
	}
	return defaultProtocol
}

// isHTTPEndpoint reports whether an endpoint looks like OTLP over HTTP: it has a path or uses port 4318.
func isHTTPEndpoint(endpoint string) bool {
	u, err := url.Parse(endpoint)
	return err == nil && (u.Port() == "4318" || strings.Trim(u.Path, "/") != "")
}

// lacksScheme reports whether an endpoint has the form host:port.
func lacksScheme(endpoint string) bool {
	_, _, err := net.SplitHostPort(endpoint)
	return err == nil && !strings.Contains(endpoint, "/")
}

// addEndpointSchemes prefixes endpoint variables of the form host:port with http://. The exporters would
// otherwise read the host as the scheme and send nothing.
func (s envSettings) addEndpointSchemes() {
	for _, signal := range []string{"", "TRACES_", "METRICS_"} {
		name := "OTEL_EXPORTER_OTLP_" + signal + "ENDPOINT"
		v := strings.TrimSpace(s.getenv(name))
		if !lacksScheme(v) {
			continue
		}
		s.warn(fmt.Sprintf("%s=%s: expected a URL; using http://%s", name, v, v))
		_ = os.Setenv(name, "http://"+v)
	}
}

// applyInsecure sets a signal's endpoint in the environment, with the scheme that its INSECURE variable asks for. The
// exporters ignore that variable if the scheme is http or https, so they would drop TLS despite INSECURE=false.
func (s envSettings) applyInsecure(signal string, p protocol) {
	_, insecure := s.exporterSetting(signal, "INSECURE")
	name, _ := s.exporterSetting(signal, "ENDPOINT")
	u, err := url.Parse(strings.TrimSpace(s.getenv(name)))
	if insecure == "" || err != nil || (u.Scheme != "http" && u.Scheme != "https") {
		return
	}
	u.Scheme = "https"
	if insecure == "true" {
		u.Scheme = "http"
	}
	signalName := "OTEL_EXPORTER_OTLP_" + signal + "_ENDPOINT"
	if p == exportHTTP && name != signalName { // the endpoint for all signals is a base URL
		u = u.JoinPath("v1", strings.ToLower(signal))
	}
	_ = os.Setenv(signalName, u.String())
}

// defaultBatchDelay is how long spans are batched by default. It is short, so that a node that crashes soon
// after accepting a message leaves no gap in its trace.
const defaultBatchDelay = 250 * time.Millisecond

// batchOptions returns the option that sets defaultBatchDelay, unless the environment specifies a delay.
func batchOptions(getenv func(string) string) []sdktrace.BatchSpanProcessorOption {
	if getenv == nil {
		getenv = os.Getenv
	}
	if getenv("OTEL_BSP_SCHEDULE_DELAY") != "" {
		return nil
	}
	return []sdktrace.BatchSpanProcessorOption{sdktrace.WithBatchTimeout(defaultBatchDelay)}
}

// traceExporter returns the OTLP span exporter, or nil if traces are not exported. The exporter reads its
// endpoint, headers, certificates and timeouts from the environment.
func (e exports) traceExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	switch e.traces {
	case exportGRPC:
		return otlptracegrpc.New(ctx)
	case exportHTTP:
		return otlptracehttp.New(ctx)
	}
	return nil, nil
}

// metricExporter returns the OTLP metric exporter, or nil if metrics are not exported.
func (e exports) metricExporter(ctx context.Context) (sdkmetric.Exporter, error) {
	switch e.metrics {
	case exportGRPC:
		return otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithAggregationSelector(exportAggregation(os.Getenv)))
	case exportHTTP:
		return otlpmetrichttp.New(ctx, otlpmetrichttp.WithAggregationSelector(exportAggregation(os.Getenv)))
	}
	return nil, nil
}

// exportAggregation returns the aggregation for exported metrics, with exponential histograms if the
// environment requests them.
func exportAggregation(getenv func(string) string) sdkmetric.AggregationSelector {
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
