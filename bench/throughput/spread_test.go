package throughput

import (
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	for _, x := range []struct {
		now, before []float64
		want        string
	}{
		{[]float64{110, 120, 130}, []float64{90, 100, 105}, speedFaster},
		{[]float64{90, 100, 105}, []float64{110, 120, 130}, speedSlower},
		{[]float64{104, 200, 300}, []float64{90, 100, 105}, speedAlike},
		{[]float64{101, 101, 101}, []float64{100, 100, 100}, speedAlike},
		{[]float64{200, 200}, []float64{90, 100, 105}, "too few rounds"},
		{[]float64{110, 120, 130}, nil, ""},
	} {
		if got := compareSpeeds(x.now, x.before); got != x.want {
			t.Errorf("Judge(%v, %v) = %q, want %q", x.now, x.before, got, x.want)
		}
	}
}

// A run on a machine of half the speed is compared by ratios, and a fixed-rate workload by CPU cost.
func TestStanding(t *testing.T) {
	full, paced := Workload{Size: 1000, Sessions: 5}, Workload{Size: 1000, Sessions: 5, Variant: "equal load"}
	run := func(peer, ours, cpu float64) (all []Result) {
		for round := range 3 {
			paced.Rate = 100 + float64(round)
			all = append(all,
				Result{Subject: "peer", Round: round, Workload: full, RelayRate: peer},
				Result{Subject: "ours", Round: round, Workload: full, RelayRate: ours + 10*float64(round)},
				Result{Subject: "older", Round: round, Workload: full, RelayRate: ours},
				Result{Subject: "peer", Round: round, Workload: paced, RelayRate: 100, Nodes: []NodeUsage{{CPU: 2}}},
				Result{Subject: "ours", Round: round, Workload: paced, RelayRate: 100, Nodes: []NodeUsage{{CPU: cpu}}})
		}
		return all
	}
	var out strings.Builder
	s := Comparison{Subject: "ours", Bases: []string{"peer"}, Older: "older", Earlier: run(200, 400, 1)}
	if err := s.Print(&out, run(100, 300, 4)); err != nil {
		t.Fatal(err)
	}
	words := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"1 KB × 5 310 (300 to 320) 3.10 (3.00 to 3.20) 1.03 (1.00 to 1.07) no significant difference 2.05 (2.00 to 2.10) faster",
		"equal load 250 (250 to 250) per CPU second 0.50 (0.50 to 0.50) - 2.00 (2.00 to 2.00) slower",
	} {
		if !strings.Contains(words, want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
