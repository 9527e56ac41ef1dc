package throughput

import (
	"bytes"
	"strings"
	"testing"

	"quorumta/bench/load"
)

func result(subject string, c Workload, rate, p99 float64) Result {
	return Result{Subject: subject, Workload: c, AcceptRate: rate, RelayRate: rate, Latency: load.Latency{P99: p99}, Accepted: 10, Delivered: 10,
		Nodes: []NodeUsage{{CPU: 1, Memory: 1e6, Processes: 1}, {CPU: 2, Memory: 1e6, Processes: 1}}}
}

// Medians are computed per workload, subject and metric, fastest subject first. A rate that differs between rounds
// does not create a new workload.
func TestMedians(t *testing.T) {
	ten := Workload{Size: 10_000, Sessions: 50, PerConnection: 100, Rate: 70}
	later := ten
	later.Rate = 75
	one := Workload{Size: 1000, Sessions: 1, PerConnection: 1}
	got := Medians([]Result{
		result("a", ten, 100, 9), result("b", ten, 300, 1), result("a", later, 120, 5), result("a", later, 900, 7),
		result("b", later, 320, 3), result("a", one, 5, 5),
	})
	if len(got) != 3 || got[0].Subject != "b" || got[1].Subject != "a" || got[2].Workload != one {
		t.Fatalf("Medians = %+v, want b, a, and then the second cell", got)
	}
	if got[0].RelayRate != 310 || got[1].RelayRate != 120 || got[1].Latency.P99 != 7 || got[1].Round != 3 || got[1].Workload != ten {
		t.Errorf("Medians = %+v, want relay rates 310 and 120, and for a p99 of 7 over 3 rounds", got[:2])
	}
	if got[1].CPU() != 3 || got[1].Memory() != 2e6 || got[1].Processes() != 2 || got[1].Accepted != 30 {
		t.Errorf("median of a = %+v, want 3 ms of CPU, 2 MB, 2 processes and 30 accepted", got[1])
	}
	var b bytes.Buffer
	if err := PrintMedians(&b, got, "a"); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "2.58") { // 310 / 120
		t.Errorf("the ratio 2.58 is missing from\n%s", b.String())
	}
}

func TestCellString(t *testing.T) {
	for want, c := range map[string]Workload{
		"10 KB × 50":            {Size: 10_000, Sessions: 50, PerConnection: 100},
		"1 KB × 5, 2% deferred": {Size: 1000, Sessions: 5, PerConnection: 100, DeferredPercent: 2},
		"1 MB × 1 new":          {Size: 1_000_000, Sessions: 1, PerConnection: 1},
		"1 KB × 200 at 70/s":    {Size: 1000, Sessions: 200, PerConnection: 10, Rate: 70},
		"1234 B × 1 at 1000/s":  {Size: 1234, Sessions: 1, PerConnection: 2, Rate: 1000},
	} {
		if c.String() != want {
			t.Errorf("String() = %q, want %q", c, want)
		}
	}
}
