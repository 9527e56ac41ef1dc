package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/throughput"
)

// The published run has every workload, and checkAllMeasured names a workload that lacks a round.
func TestPublishedRunHasEveryCell(t *testing.T) {
	earlier, err := readEarlierResults("../docs/internals/performance/all.json")
	if err != nil {
		t.Fatal(err)
	}
	p := throughput.Plan{Rounds: earlier[len(earlier)-1].Round, Workloads: otherWorkloads()}
	for _, with := range []string{"", "equal load", "rules and logins", "everything on"} {
		c := fullLoad()
		c.Variant = with
		p.Workloads = append(p.Workloads, c)
	}
	if err := checkAllMeasured([]throughput.Plan{p}, earlier); err != nil {
		t.Error(err)
	}
	incomplete := slices.DeleteFunc(earlier, func(r throughput.Result) bool {
		return r.Subject == currentSubject && r.Workload == fullLoad() && r.Round == 1
	})
	want := fmt.Sprintf("10 KB × 50: only %d of %d rounds", p.Rounds-1, p.Rounds)
	if err := checkAllMeasured([]throughput.Plan{p}, incomplete); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("checkAllMeasured without the first result = %v, want an error with %q", err, want)
	}
}
