package telemetry

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
)

// sampledSpan returns the context of a sampled span in another process.
func sampledSpan() trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, Remote: true})
}

// environment returns a function that looks up variables in a list such as "A=1 B=2".
func environment(list string) func(string) string {
	values := map[string]string{}
	for kv := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(kv, "=")
		values[name] = value
	}
	return func(name string) string { return values[name] }
}

func TestNodeWithoutExporterPassesContextOn(t *testing.T) {
	clearOTelEnv(t)
	tracer := start(t, Options{}).Tracer("smtp")
	ctx, span := tracer.Start(trace.ContextWithSpanContext(t.Context(), sampledSpan()), "child")
	if got := trace.SpanContextFromContext(ctx); !got.Equal(sampledSpan()) || !span.SpanContext().Equal(got) || span.IsRecording() {
		t.Errorf("span context = %v, recording %t; want the parent's, false", got, span.IsRecording())
	}
	if _, root := tracer.Start(t.Context(), "root"); !root.SpanContext().IsValid() || root.SpanContext().IsSampled() {
		t.Errorf("root span context = %v, want IDs for the log and no sampled flag", root.SpanContext())
	}
}

func TestPropagatorsFollowTheEnvironment(t *testing.T) {
	for value, want := range map[string]string{
		"": "traceparent", "tracecontext,baggage": "traceparent", "none": "", "B3": "b3", "jaeger,tracecontext": "traceparent uber-trace-id",
		"b3multi": "x-b3-sampled x-b3-spanid x-b3-traceid", "pigeon": "traceparent", "pigeon,b3": "b3",
	} {
		warned := false
		p := envSettings{environment("OTEL_PROPAGATORS=" + value), func(string) { warned = true }}.propagator()
		carrier := propagation.MapCarrier{}
		tracing.Inject(p, sampledSpan(), carrier)
		got := strings.Join(slices.Sorted(maps.Keys(carrier)), " ")
		if got != want || tracing.Extract(p, carrier).Equal(sampledSpan()) != (want != "") || warned != strings.Contains(value, "pigeon") {
			t.Errorf("OTEL_PROPAGATORS=%s writes %q, reads %v, warned %t; want %q", value, got, tracing.Extract(p, carrier), warned, want)
		}
	}
}

func TestOpenMetricsHasExemplarsAndTheSameBuckets(t *testing.T) {
	clearOTelEnv(t)
	tel := start(t, Options{})
	elapsed, _ := tel.Meter("smtp").Float64Histogram("quorumta_smtp_transaction_duration", metric.WithUnit("s"))
	elapsed.Record(trace.ContextWithSpanContext(t.Context(), sampledSpan()), 3)
	handler := tel.Handler(func() error { return nil })
	_, text := get(t, handler, "/metrics")
	series := regexp.MustCompile(`(?m)^quorumta_\S+`)
	for _, encoding := range []string{"", "gzip"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)
		r.Header.Set("Accept", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5")
		r.Header.Set("Accept-Encoding", encoding)
		handler.ServeHTTP(w, r)
		page := w.Body.String()
		if encoding != "" {
			unzipped, err := gzip.NewReader(w.Body)
			if err != nil {
				t.Fatal(err)
			}
			all, _ := io.ReadAll(unzipped)
			page = string(all)
		}
		if !regexp.MustCompile(`_bucket\{le="5"\} 1 # \{.*trace_id="0+1"`).MatchString(page) || !strings.HasSuffix(page, "# EOF\n") {
			t.Errorf("no exemplar in bucket 5, or no EOF:\n%s", page)
		}
		if got, want := series.FindAllString(page, -1), series.FindAllString(text, -1); !slices.Equal(got, want) {
			t.Errorf("OpenMetrics has the series %q, want those of the text format, %q", got, want)
		}
	}
}

func TestDeadCollectorLogsOneLineAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		defer logOTelDiagnostics(slog.New(slog.DiscardHandler))
		limit := logOTelDiagnostics(slog.New(slog.NewTextHandler(&log, nil)))
		otel.Handle(errors.New("invalid variable"))
		otel.Handle(errors.New("invalid variable"))
		limit.enable()
		for range 150 {
			otel.Handle(errors.New("connection refused"))
			time.Sleep(time.Second)
		}
		if got := log.String(); strings.Count(got, "invalid") != 2 || strings.Count(got, "refused") != 3 || strings.Count(got, "dropped=59") != 2 {
			t.Errorf("log = %s, want both startup errors and 3 export errors that count the others", got)
		}
	})
}

func TestPlaintextExportIsReported(t *testing.T) {
	for env, want := range map[string]bool{
		"":                         false,
		"ENDPOINT=c.example:4317":  true,
		"ENDPOINT=127.0.0.1:4317":  false,
		"ENDPOINT=localhost:4317":  false,
		"ENDPOINT=http://[::1]":    false,
		"ENDPOINT=unix:///run/x":   false,
		"ENDPOINT=https://c":       false,
		"ENDPOINT=http://u:pw@c/x": true,
		"ENDPOINT=http://localhost TRACES_ENDPOINT=http://192.0.2.1:4318": true,
		"ENDPOINT=http://c TRACES_ENDPOINT=https://c":                     false,
		"METRICS_ENDPOINT=http://c":                                       false,
		"ENDPOINT=https://c:4317 INSECURE=true":                           true,
		"ENDPOINT=http://c:4317 INSECURE=false":                           false,
		"ENDPOINT=c:4317 CERTIFICATE=/ca.pem":                             false,
	} {
		var list string
		for kv := range strings.FieldsSeq(env) {
			list += " OTEL_EXPORTER_OTLP_" + kv
		}
		if got := PlaintextWarnings(environment(list)); len(got) > 0 != want || strings.Contains(strings.Join(got, ""), "pw") {
			t.Errorf("PlaintextWarnings(%s) = %q, want a warning without credentials: %t", list, got, want)
		}
		if got := PlaintextWarnings(environment(list + " OTEL_TRACES_EXPORTER=none")); len(got) > 0 {
			t.Errorf("PlaintextWarnings(%s) without an exporter = %q, want none", list, got)
		}
	}
}

// firstLineWriter accepts the first line of each write and then fails.
type firstLineWriter struct{}

func (firstLineWriter) Write(p []byte) (int, error) {
	return bytes.IndexByte(p, '\n') + 1, syscall.EPIPE
}

func TestLinesWrittenBeforeAnErrorAreNotCountedAsDropped(t *testing.T) {
	lines := newLineWriter(firstLineWriter{})
	_, _ = lines.Write([]byte("\x1b\x1b\x1b\na\nb\n"))
	lines.Flush()
	if got := lines.Dropped(); got != 2 {
		t.Errorf("Dropped() = %d, want 2", got)
	}
}
