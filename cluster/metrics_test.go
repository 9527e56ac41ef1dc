package cluster_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/cluster"
)

// The storage gauges exist while a node runs, and not afterward.
func TestStorageMetricsExistWhileNodeRuns(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	node, err := cluster.Open(cluster.Options{
		Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler),
		Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter(""),
	})
	if err != nil {
		t.Fatal(err)
	}
	node.Host(func(cluster.ShardID) cluster.Machine { return &register{} })
	reported := func() bool {
		var all metricdata.ResourceMetrics
		if err := reader.Collect(context.Background(), &all); err != nil {
			t.Fatal(err)
		}
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				if g, ok := m.Data.(metricdata.Gauge[int64]); ok && m.Name == "quorumta_raft_disk_reserve_bytes" && len(g.DataPoints) > 0 {
					return true
				}
			}
		}
		return false
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- node.Run(ctx) }()
	for !reported() && t.Context().Err() == nil {
	}
	cancel()
	<-done
	if reported() {
		t.Error("the storage gauges are still exported after Run has returned")
	}
	if err := node.Close(); err != nil {
		t.Error(err)
	}
}
