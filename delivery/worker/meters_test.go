package worker

import (
	"context"
	"fmt"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// read collects all metrics, keyed by name.
func read(t *testing.T, r sdkmetric.Reader) map[string]metricdata.Aggregation {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := r.Collect(context.Background(), &all); err != nil {
		t.Fatal(err)
	}
	found := map[string]metricdata.Aggregation{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			found[m.Name] = m.Data
		}
	}
	return found
}

// An alert on an increase must see the first event.
func TestCountersBeginAtZero(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	x, err := NewMeters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter(""), []string{"delivered", "failed", "deferred"})
	if err != nil {
		t.Fatal(err)
	}
	x.InitTransports("lmtp")
	all := read(t, reader)
	for name, series := range map[string]int{"quorumta_delivery_recipients": 9, "quorumta_delivery_doubts": 1, "quorumta_delivery_connects": 2} {
		sum, ok := all[name].(metricdata.Sum[int64])
		if !ok || len(sum.DataPoints) != series {
			t.Errorf("%s = %+v, want a counter with %d series", name, all[name], series)
			continue
		}
		for _, p := range sum.DataPoints {
			if p.Value != 0 {
				t.Errorf("%s begins at %d, want 0", name, p.Value)
			}
		}
	}
}

func TestDelayHistogramResolvesDays(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	x, err := NewMeters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter(""), []string{"delivered", "failed", "deferred"})
	if err != nil {
		t.Fatal(err)
	}
	x.Delay.Record(t.Context(), (47 * time.Hour).Seconds())
	h := read(t, reader)["quorumta_delivery_delay"].(metricdata.Histogram[float64]).DataPoints[0]
	for i, n := range h.BucketCounts {
		if n > 0 && (i == len(h.Bounds) || h.Bounds[i] != (48*time.Hour).Seconds()) {
			t.Errorf("47 h was counted in bucket %d of %v, want the 48 h bucket", i, h.Bounds)
		}
	}
}

func TestOnlyTenWorstFailingSitesAreReported(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	examined := 0
	err := ObserveFailing(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter(""), func() (list []FailingSite) {
		for i := range 100 {
			list = append(list, FailingSite{Site: fmt.Sprint("s", i), Duration: time.Duration(i) * time.Second, Waiting: i / 99})
		}
		return WorstFailing(list, func(site string) bool {
			examined++
			return site == "s95"
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	points := read(t, reader)["quorumta_delivery_site_failing"].(metricdata.Gauge[float64]).DataPoints
	named := map[string]float64{}
	for _, p := range points {
		site, _ := p.Attributes.Value("site")
		named[site.AsString()] = p.Value
	}
	if len(named) != 10 || named["s99"] != 99 || named["s89"] != 89 || named["s95"] != 0 || examined != 11 {
		t.Errorf("reported sites = %v after examining %d, want s89 to s99 without the stale s95, after examining 11", named, examined)
	}
}
