package telemetry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

func start(t *testing.T, o Options) *Telemetry {
	t.Helper()
	if o.LogTo == nil {
		o.LogTo = io.Discard
	}
	tel, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		tel.Shutdown(ctx)
	})
	return tel
}

// clearOTelEnv clears all OTEL_ variables for the duration of the test.
func clearOTelEnv(t *testing.T) {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
}

// traceSink receives the requests of an OTLP exporter.
type traceSink struct {
	collector.UnimplementedTraceServiceServer
	got chan *collector.ExportTraceServiceRequest
}

func (s traceSink) Export(_ context.Context, r *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	s.got <- r
	return &collector.ExportTraceServiceResponse{}, nil
}

func (s traceSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var m collector.ExportTraceServiceRequest
	if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &m) != nil {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	s.got <- &m
}

func TestSpansAreExportedOverGRPCAndHTTP(t *testing.T) {
	for _, p := range []string{"grpc", "http/protobuf"} {
		t.Run(p, func(t *testing.T) {
			clearOTelEnv(t)
			sink := traceSink{got: make(chan *collector.ExportTraceServiceRequest, 1)}
			var address string
			if p == "grpc" {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				s := grpc.NewServer()
				collector.RegisterTraceServiceServer(s, sink)
				go s.Serve(l)
				defer s.Stop()
				address = l.Addr().String()
			} else {
				s := httptest.NewServer(sink)
				defer s.Close()
				address = s.Listener.Addr().String()
			}
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+address)
			t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", p)
			t.Setenv("OTEL_METRICS_EXPORTER", "none")
			t.Setenv("OTEL_SERVICE_NAME", "relay-under-test")
			tel := start(t, Options{Service: "quorumta", Node: "n1"})
			_, span := tel.Tracer("smtp").Start(t.Context(), "smtp.transaction")
			span.End()
			if err := tel.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			m := <-sink.got
			spans := m.ResourceSpans[0].ScopeSpans[0]
			if spans.Spans[0].Name != "smtp.transaction" || spans.Scope.Name != "quorumta/smtp" {
				t.Errorf("exported %v, want smtp.transaction in scope quorumta/smtp", spans)
			}
			attributes := map[string]string{}
			for _, a := range m.ResourceSpans[0].Resource.Attributes {
				attributes[a.Key] = a.Value.GetStringValue()
			}
			if attributes["service.name"] != "relay-under-test" || attributes["service.instance.id"] != "n1" {
				t.Errorf("resource = %v, want service relay-under-test and instance n1", attributes)
			}
		})
	}
}

func TestExportsFollowTheEnvironment(t *testing.T) {
	for _, c := range []struct {
		env  string
		want exports
		warn string
	}{
		{env: ""},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x", want: exports{exportGRPC, exportGRPC}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_TRACES_EXPORTER=none", want: exports{exportNone, exportGRPC}},
		{env: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://x OTEL_EXPORTER_OTLP_PROTOCOL=grpc", want: exports{exportGRPC, exportNone}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_METRICS_PROTOCOL=http/protobuf",
			want: exports{exportGRPC, exportHTTP}},
		{env: "OTEL_TRACES_EXPORTER=otlp", want: exports{exportGRPC, exportNone}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_SDK_DISABLED=true"},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_SDK_DISABLED=TRUE"},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_SDK_DISABLED=1", want: exports{exportGRPC, exportGRPC}, warn: "OTEL_SDK_DISABLED=1"},
		{env: "OTEL_TRACES_EXPORTER=OTLP OTEL_EXPORTER_OTLP_PROTOCOL=GRPC", want: exports{exportGRPC, exportNone}},
		{env: "OTEL_TRACES_EXPORTER=console,otlp", want: exports{exportGRPC, exportNone}, warn: "console"},
		{env: "OTEL_TRACES_EXPORTER=zipkin", warn: "OTEL_TRACES_EXPORTER=zipkin"},
		{env: "OTEL_TRACES_EXPORTER=zipkin OTEL_EXPORTER_OTLP_ENDPOINT=http://x", want: exports{exportGRPC, exportGRPC}, warn: "OTEL_TRACES_EXPORTER=zipkin"},
		{env: "OTEL_METRICS_EXPORTER=prometheus OTEL_EXPORTER_OTLP_ENDPOINT=http://x", want: exports{exportGRPC, exportNone}},
		{
			env:  "OTEL_EXPORTER_OTLP_ENDPOINT=http://x OTEL_TRACES_EXPORTER=none OTEL_EXPORTER_OTLP_METRICS_PROTOCOL=http/json",
			want: exports{exportNone, exportHTTP}, warn: "OTEL_EXPORTER_OTLP_METRICS_PROTOCOL=http/json",
		},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x:4318", want: exports{exportHTTP, exportHTTP}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x:4317/", want: exports{exportGRPC, exportGRPC}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=https://x/otlp OTEL_TRACES_EXPORTER=none", want: exports{exportNone, exportHTTP}},
		{env: "OTEL_EXPORTER_OTLP_ENDPOINT=http://x:4318 OTEL_EXPORTER_OTLP_PROTOCOL=grpc", want: exports{exportGRPC, exportGRPC}},
	} {
		env := map[string]string{}
		for kv := range strings.FieldsSeq(c.env) {
			k, v, _ := strings.Cut(kv, "=")
			env[k] = v
		}
		var warned []string
		got := envSettings{func(k string) string { return env[k] }, func(message string) { warned = append(warned, message) }}.readExports()
		if got != c.want || len(warned) > 1 || !strings.Contains(strings.Join(warned, ""), c.warn) || c.warn == "" && len(warned) > 0 {
			t.Errorf("readExports() with %s = %v, warnings %q; want %v, %q", c.env, got, warned, c.want, c.warn)
		}
	}
}

// TestEndpointWithoutSchemeDefaultsToHTTP checks that http:// is added, with a warning.
func TestEndpointWithoutSchemeDefaultsToHTTP(t *testing.T) {
	clearOTelEnv(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4317")
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://collector:4317")
	warned := 0
	envSettings{os.Getenv, func(string) { warned++ }}.addEndpointSchemes()
	if got := os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") + " " +
		os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"); got != "http://collector:4317 https://collector:4317" || warned != 1 {
		t.Errorf("endpoints = %s with %d warnings, want http:// added to the first and 1 warning", got, warned)
	}
}

// TestHistogramAggregationFollowsEnvironment covers explicit and exponential buckets.
func TestHistogramAggregationFollowsEnvironment(t *testing.T) {
	for want, exponential := range map[string]bool{"": false, "explicit_bucket_histogram": false, "base2_exponential_bucket_histogram": true} {
		_, is := exportAggregation(func(string) string { return want })(sdkmetric.InstrumentKindHistogram).(sdkmetric.AggregationBase2ExponentialHistogram)
		if is != exponential {
			t.Errorf("aggregation %q is exponential: %t, want %t", want, is, exponential)
		}
	}
}

// TestInvalidEnvironmentOnlyWarns checks that no variable's value prevents startup.
func TestInvalidEnvironmentOnlyWarns(t *testing.T) {
	for _, kv := range []string{
		"OTEL_TRACES_SAMPLER=sometimes", "OTEL_TRACES_SAMPLER_ARG=half", "OTEL_RESOURCE_ATTRIBUTES=a", "OTEL_RESOURCE_ATTRIBUTES=a=%zz",
		"OTEL_TRACES_EXPORTER=jaeger", "OTEL_EXPORTER_OTLP_PROTOCOL=avian", "OTEL_EXPORTER_OTLP_ENDPOINT=:// no url", "OTEL_EXPORTER_OTLP_HEADERS=x",
		"OTEL_EXPORTER_OTLP_TIMEOUT=soon", "OTEL_EXPORTER_OTLP_COMPRESSION=brotli", "OTEL_EXPORTER_OTLP_CERTIFICATE=/no/such/file",
		"OTEL_PROPAGATORS=pigeon", "OTEL_BSP_MAX_QUEUE_SIZE=-3", "OTEL_METRIC_EXPORT_INTERVAL=x", "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT=x",
	} {
		for _, protocol := range []string{"http/protobuf", "grpc"} {
			t.Run(kv+" "+protocol, func(t *testing.T) {
				clearOTelEnv(t)
				t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:9")
				t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
				t.Setenv("OTEL_TRACES_SAMPLER", "traceidratio")
				name, value, _ := strings.Cut(kv, "=")
				t.Setenv(name, value)
				var b bytes.Buffer
				tel, err := Start(t.Context(), Options{Service: "quorumta", LogTo: &b, LogFormat: "text"})
				if err != nil {
					t.Fatal(err)
				}
				tel.lines.Flush()
				if !strings.Contains(b.String(), "level=WARN") {
					t.Errorf("log = %s, want a warning", b.String())
				}
				at, cancel := context.WithCancel(t.Context())
				cancel()
				_ = tel.Shutdown(at)
			})
		}
	}
}

func get(t *testing.T, h http.Handler, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

func TestPrometheusMetricNames(t *testing.T) {
	clearOTelEnv(t)
	tel := start(t, Options{Service: "quorumta", Version: "1"})
	m := tel.Meter("smtp")
	accepted, _ := m.Int64Counter("quorumta_smtp_messages")
	accepted.Add(t.Context(), 3)
	size, _ := m.Int64Counter("quorumta_smtp_received", metric.WithUnit("By"))
	size.Add(t.Context(), 5)
	elapsed, _ := m.Float64Histogram("quorumta_smtp_transaction_duration", metric.WithUnit("s"))
	elapsed.Record(t.Context(), 0.003)
	suffixed, _ := m.Float64Histogram("quorumta_dns_lookup_duration_seconds", metric.WithUnit("s"))
	suffixed.Record(t.Context(), 0.003)
	own, _ := m.Int64Histogram("quorumta_smtp_message_size", metric.WithUnit("By"), metric.WithExplicitBucketBoundaries(1000, 2000))
	own.Record(t.Context(), 1500)
	status, page := get(t, tel.Handler(func() error { return nil }), "/metrics")
	if status != http.StatusOK {
		t.Fatalf("GET /metrics = %d, want 200", status)
	}
	for _, want := range []string{
		"quorumta_smtp_messages_total 3",
		"quorumta_smtp_received_bytes_total 5",
		`quorumta_smtp_transaction_duration_seconds_bucket{le="0.005"} 1`,
		`quorumta_dns_lookup_duration_seconds_bucket{le="0.0025"} 0`,
		`quorumta_smtp_message_size_bytes_bucket{le="2000"} 1`,
		"process_resident_memory_bytes ", "go_memory_used_bytes{", `service_version="1"`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("/metrics lacks %s", want)
		}
	}
	if t.Failed() {
		t.Log(page)
	}
}

func TestReadyzReflectsReadiness(t *testing.T) {
	clearOTelEnv(t)
	tel := start(t, Options{Service: "quorumta"})
	var reason error
	h := tel.Handler(func() error { return reason })
	if status, _ := get(t, h, "/readyz"); status != http.StatusOK {
		t.Errorf("GET /readyz = %d, want 200", status)
	}
	reason = errors.New("draining")
	if status, body := get(t, h, "/readyz"); status != http.StatusServiceUnavailable || body != "draining\n" {
		t.Errorf("GET /readyz while draining = %d %q, want 503 with the reason", status, body)
	}
	if status, _ := get(t, h, "/healthz"); status != http.StatusOK {
		t.Errorf("GET /healthz while draining = %d, want 200", status)
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	clearOTelEnv(t)
	tel := start(t, Options{Service: "quorumta"})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- tel.Serve(ctx, l, func() error { return nil }) }()
	res, err := http.Get("http://" + l.Addr().String() + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestLogLinesCarryNodeAndTraceIDs(t *testing.T) {
	clearOTelEnv(t)
	var b bytes.Buffer
	tel := start(t, Options{Service: "quorumta", Node: "n2", LogTo: &b, LogLevel: slog.LevelInfo})
	carrier := propagation.MapCarrier{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
	traced := tel.Propagator().Extract(t.Context(), carrier)
	tel.Log().With("id", "m1").DebugContext(t.Context(), "not this")
	tel.Log().With("id", "m1").InfoContext(traced, "accepted", "due", time.Unix(0, 0))
	if err := tel.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	var line map[string]any
	if err := json.Unmarshal(b.Bytes(), &line); err != nil {
		t.Fatal(err, b.String())
	}
	for k, want := range map[string]string{"msg": "accepted", "node": "n2", "id": "m1",
		"trace_id": "0af7651916cd43dd8448eb211c80319c", "span_id": "b7ad6b7169203331", "due": "1970-01-01T00:00:00.000Z"} {
		if line[k] != want {
			t.Errorf("%s = %v, want %s", k, line[k], want)
		}
	}
	if at, _ := line["time"].(string); !strings.HasSuffix(at, "Z") {
		t.Errorf("time = %s, want UTC", at)
	}
	if _, err := Start(t.Context(), Options{LogFormat: "xml"}); err == nil {
		t.Error("Start() with an unknown log format succeeded, want an error")
	}
}

// TestSpansAreExportedPromptly checks that a node that crashes soon after accepting a message has already
// exported its span.
func TestSpansAreExportedPromptly(t *testing.T) {
	clearOTelEnv(t)
	sink := traceSink{got: make(chan *collector.ExportTraceServiceRequest, 1)}
	s := httptest.NewServer(sink)
	defer s.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", s.URL)
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")
	t.Setenv("OTEL_METRICS_EXPORTER", "none")
	tel := start(t, Options{Service: "quorumta", Node: "n1"})
	_, span := tel.Tracer("smtp").Start(t.Context(), "smtp.transaction")
	started := time.Now()
	span.End()
	<-sink.got
	if elapsed := time.Since(started); elapsed > 4900*time.Millisecond {
		t.Errorf("the span was exported after %v, want sooner than OpenTelemetry's default of 5s", elapsed)
	}
}
