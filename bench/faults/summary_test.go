package faults

import (
	"bytes"
	"strings"
	"testing"
)

func TestQuantiles(t *testing.T) {
	var hundred []float64
	for i := 100; i > 0; i-- {
		hundred = append(hundred, float64(i))
	}
	for _, c := range []struct {
		times []float64
		want  Quantiles
	}{
		{nil, Quantiles{}},
		{[]float64{3}, Quantiles{1, 3, 3, 3}},
		{[]float64{4, 1, 2, 9}, Quantiles{4, 3, 9, 9}},
		{hundred, Quantiles{100, 50.5, 99, 100}},
	} {
		if got := newQuantiles(c.times); got != c.want {
			t.Errorf("newQuantiles = %v, want %v", got, c.want)
		}
	}
}

// twoReports returns the reports of two seeds, with one aborted and one skipped round.
func twoReports() []Report {
	return []Report{
		{Seed: 1, Nodes: 3, Rate: 50, RoundSeconds: 15, Results: []Result{
			{Fault: "kill-leader", GapSeconds: 0.2, FailoverSeconds: 1, MaxWaitSeconds: 0.5, Acknowledged: 1200, Duplicates: 2},
			{Fault: "cut-off", GapSeconds: 0.1, FailoverSeconds: -1, Acknowledged: 900},
			{Fault: "disk-full", SkipReason: "no disks", FailoverSeconds: -1},
		}},
		{Seed: 2, Nodes: 3, Rate: 50, RoundSeconds: 15, Results: []Result{
			{Fault: "kill-leader", GapSeconds: 0.4, FailoverSeconds: 2, Acknowledged: 1000, Duplicates: 1},
			{Fault: "kill-leader", GapSeconds: 60, FailoverSeconds: -1, Problem: "no leader", Acknowledged: 10},
		}},
	}
}

func TestRowsAggregateRounds(t *testing.T) {
	rows := Summarize(twoReports()...)
	if len(rows) != 2 || rows[0].Fault != "cut-off" || rows[1].Fault != "kill-leader" {
		t.Fatalf("rows = %+v, want cut-off and kill-leader", rows)
	}
	k := rows[1]
	if k.Rounds != 3 || k.FailedRounds != 1 || k.Acknowledged != 2210 || k.Duplicates != 3 {
		t.Errorf("kill-leader row = %+v, want 3 rounds, 1 failed, 2210 acknowledged and 3 duplicates", k)
	}
	if k.Gap.Count != 2 || k.Gap.Worst != 0.4 || k.Failover.Median != 1.5 {
		t.Errorf("gap = %+v and takeover = %+v, want 2 gaps of at most 0.4 and a median takeover of 1.5", k.Gap, k.Failover)
	}
	if rows[0].Failover.Count != 0 {
		t.Errorf("cut-off takeover = %+v, want no samples", rows[0].Failover)
	}
}

func TestMarkdown(t *testing.T) {
	var text bytes.Buffer
	if err := WriteMarkdown(&text, twoReports()...); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"3 nodes; seeds 1, 2; 50 messages per second; rounds of 15 s.\n",
		"| `kill-leader` | SIGKILL to a node that leads a shard | 3 | 1 | 2,210 | 0 | 0 | 0 | 0 | 3 | 0 | 0 | 0.30 / 0.40 | 1.50 / 2.00 / 2.00 | 0.50 / 0.50 |\n",
		"| 0.10 / 0.10 | – | – |\n",
		"| **all** | | 4 | 1 | 3,110 |",
		"- seed 2, `kill-leader`: no leader\n",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("Markdown output lacks %q:\n%s", want, &text)
		}
	}
}

func TestThousands(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567"} {
		if got := formatThousands(n); got != want {
			t.Errorf("thousands = %s, want %s", got, want)
		}
	}
}
