package telemetry

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

func TestUnlimitedMetricsAreCompleteAndCollectedOnDemand(t *testing.T) {
	var exported atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		exported.Store(int64(strings.Count(string(body), "entry_number")))
	}))
	t.Cleanup(collector.Close)
	clearOTelEnv(t)
	t.Setenv("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", collector.URL+"/v1/metrics")
	tel := start(t, Options{})
	var series, collections atomic.Int64
	series.Store(5000)
	_, err := tel.UnlimitedMeter("test").Int64ObservableCounter("quorumta_test_many",
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			collections.Add(1)
			for i := range series.Load() {
				o.Observe(1, metric.WithAttributes(attribute.Int64("entry_number", i)))
			}
			return nil
		}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tel.Gather(); err != nil || collections.Load() != 0 {
		t.Errorf("Gather() = %v after %d collections, want none", err, collections.Load())
	}
	for _, want := range []int64{5000, 3} {
		series.Store(want)
		_, page := get(t, tel.Handler(func() error { return nil }), "/metrics")
		if got := int64(strings.Count(page, "quorumta_test_many_total{entry_number=")); got != want || strings.Count(page, "\ntarget_info{") != 1 {
			t.Errorf("/metrics has %d series, want %d and one target_info", got, want)
		}
		if err := tel.Flush(t.Context()); err != nil || exported.Load() != want {
			t.Errorf("Flush() = %v and exports %d series, want %d", err, exported.Load(), want)
		}
	}
}
