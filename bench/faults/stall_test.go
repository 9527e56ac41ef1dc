package faults

import (
	"testing"
	"time"
)

// A leader's stall explains only the election that directly follows it.
func TestStallExplainsElection(t *testing.T) {
	now := time.Now()
	all := []election{
		{From: "n1", at: now.Add(2 * time.Second)},
		{From: "n2", at: now.Add(2 * time.Second)},
		{From: "n1", at: now.Add(time.Minute)},
		{From: "n1", at: now.Add(-time.Second)},
	}
	attributeToStalls(all, []diskStall{{Time: now, Node: "n1", Slow: true}})
	for i, e := range all {
		if (e.Cause != "") != (i == 0) {
			t.Errorf("election %d = %v, want a cause only for election 0", i, e)
		}
	}
}
