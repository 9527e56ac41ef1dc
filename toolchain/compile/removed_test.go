package compile

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/policy/table"
)

// gaugeHistory is a gauge that keeps all of its values.
type gaugeHistory struct {
	noop.Int64Gauge
	values []int64
}

func (g *gaugeHistory) Record(_ context.Context, value int64, _ ...metric.RecordOption) {
	g.values = append(g.values, value)
}

func TestRemovingATableEndsItsAlertAboutSkippedLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clients")
	if err := os.WriteFile(path, []byte("10.0.0.0/8 OK\n192.0.2.0/99 REJECT\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := table.Open(path, table.Options{Form: table.Nets})
	if err != nil {
		t.Fatal(err)
	}
	d, _ := NewTableCache(noop.Meter{})
	gauge := &gaugeHistory{}
	d.skippedRejects = gauge
	w := namedTable{"clients", file}
	seen := map[string]*tableStatus{w.name: {}}
	d.pollTable(t.Context(), w, seen[w.name], slog.New(slog.DiscardHandler))
	d.forgetRemoved(t.Context(), seen, []namedTable{w})
	if !slices.Equal(gauge.values, []int64{1}) {
		t.Fatalf("the gauge has been %v while the table is in use, want 1", gauge.values)
	}
	d.forgetRemoved(t.Context(), seen, nil)
	if !slices.Equal(gauge.values, []int64{1, 0}) || len(seen) > 0 {
		t.Errorf("the gauge has been %v, and %d tables remain; want it to end at 0, and none", gauge.values, len(seen))
	}
}
