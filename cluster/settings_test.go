package cluster_test

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/cluster"
)

// If one node's cluster.acknowledge differs, the metric shows each node's value.
func TestDifferingSettingsAreReported(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	tune := func(name string, o *cluster.Options) {
		o.AcrossZones, o.Zone = name != "n3", name
		if name == "n2" {
			o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("")
		}
	}
	inTunedWorld(t, 3, 0, tune, func(w *world) {
		w.within(time.Minute, "n2 knows what the others have", func() bool { return len(w.node("n2").Differences()) == 1 })
		var all metricdata.ResourceMetrics
		if err := reader.Collect(w.t.Context(), &all); err != nil {
			w.t.Fatal(err)
		}
		for _, m := range all.ScopeMetrics[0].Metrics {
			if g, ok := m.Data.(metricdata.Gauge[int64]); ok && m.Name == "quorumta_raft_settings_differ" {
				setting, _ := g.DataPoints[0].Attributes.Value(attribute.Key("setting"))
				values, _ := g.DataPoints[0].Attributes.Value(attribute.Key("values"))
				if len(g.DataPoints) != 1 || setting.AsString() != "cluster.acknowledge" || values.AsString() != "zones (n1, n2), majority (n3)" {
					w.t.Errorf("data points = %+v, want one for cluster.acknowledge with each node's value", g.DataPoints)
				}
				return
			}
		}
		w.t.Error("the metric quorumta_raft_settings_differ is missing")
	})
}
