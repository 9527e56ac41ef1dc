package node

import (
	"testing"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// TestReloadsAreCounted checks the metrics that show whether the last reload succeeded.
func TestReloadsAreCounted(t *testing.T) {
	t.Parallel()
	reader := sdkmetric.NewManualReader()
	r, err := newReloadMetrics(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		reload, succeeded bool
		total, rejections int64
		healthy           int64
	}{{false, false, 0, 0, 1}, {true, false, 0, 1, 0}, {true, true, 1, 1, 1}} {
		if step.reload {
			r.recordReload(step.succeeded)
		}
		var all metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		for _, m := range all.ScopeMetrics[0].Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					result, _ := p.Attributes.Value(attribute.Key("result"))
					if want := map[string]int64{"taken": step.total, "refused": step.rejections}[result.AsString()]; p.Value != want {
						t.Errorf("step %+v: %s reloads = %d, want %d", step, result.AsString(), p.Value, want)
					}
				}
			case metricdata.Gauge[int64]:
				if data.DataPoints[0].Value != step.healthy {
					t.Errorf("step %+v: %s = %d, want %d", step, m.Name, data.DataPoints[0].Value, step.healthy)
				}
			}
		}
	}
}
