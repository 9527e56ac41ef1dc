package throughput

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// Every feature works at a small size. The measurement fails if mail is missing from a listing or at the next hop.
func TestEveryFeatureIsMeasured(t *testing.T) {
	o := FeatureOptions{
		Cluster: harness.QuorumtaOptions{Binary: testenv.Binary(t), Nodes: 1},
		Dir:     t.TempDir(), Scale: 0.01, Seed: 1, Idle: 100 * time.Millisecond, Logf: func(string) {},
	}
	for _, s := range featureScenarios() {
		rows := o.newRows(s)
		if err := o.measureScenario(t.Context(), s, 0, false, rows); err != nil {
			t.Error(err)
		}
		for _, row := range rows {
			if cost := row.Quorumta[0]; cost == nil || cost.Memory == 0 || (row.Interface == "command" && cost.Commands == 0) {
				t.Errorf("%s: %s: cost = %v, want memory, and CPU time for a command", row.Interface, row.Feature, cost)
			}
		}
	}
}

func TestSelectionWithoutRowsFails(t *testing.T) {
	if _, err := MeasureFeatures(t.Context(), FeatureOptions{Rows: regexp.MustCompile("telepathy")}); err == nil {
		t.Error("MeasureFeatures succeeded without any row")
	}
}

func TestTableShowsGrowthAndRatioToPostfix(t *testing.T) {
	table := FeatureTable{Rows: []FeatureRow{
		{
			Interface: "sendmail", Feature: "mailq", Size: 5, Unit: "queued",
			Quorumta: [2]*FeatureCost{{Server: time.Second}, {Server: 11 * time.Second, Commands: time.Second, Memory: 7e6}},
			Postfix:  [2]*FeatureCost{nil, {Server: 6 * time.Second}},
		},
		{Interface: "web UI", Feature: "quick", Size: 5, Unit: "queued", Quorumta: [2]*FeatureCost{{Server: time.Millisecond}, {Server: time.Second}}},
	}}
	var text strings.Builder
	if err := table.Print(&text); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(text.String()), " ")
	for _, want := range []string{"mailq 5 queued 1.00 11.00 + 1.00 12.0 7 - 6.00 2.0 ", "quick 5 queued 0.00 1.00 - 0 - - - "} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, &text)
		}
	}
}
