package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

func TestPublishMetrics(t *testing.T) {
	s := open(t, vfs.NewMem())
	if err := logOf(t, s).StoreLog(&raft.Log{Index: 1, Term: 1, Data: make([]byte, 5000)}); err != nil {
		t.Fatal(err)
	}
	reader := metric.NewManualReader()
	stop, err := s.PublishMetrics(metric.NewMeterProvider(metric.WithReader(reader)).Meter("test"))
	if err != nil {
		t.Fatal(err)
	}
	var got metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &got); err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	wal := int64(0)
	for _, m := range got.ScopeMetrics[0].Metrics {
		names[m.Name] = true
		if sum, ok := m.Data.(metricdata.Sum[int64]); ok && m.Name == "quorumta_raft_store_written_bytes" {
			for _, p := range sum.DataPoints {
				op, _ := p.Attributes.Value("what")
				storeAttr, _ := p.Attributes.Value("store")
				if op.AsString() == "wal" && storeAttr.AsString() == "log" {
					wal = p.Value
				}
			}
		}
	}
	if len(names) < 8 || wal < 5000 {
		t.Errorf("got %d WAL bytes and the metrics %v, want at least 5000 bytes and 8 metrics", wal, names)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
}
