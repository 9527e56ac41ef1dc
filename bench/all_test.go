package main

import (
	"strings"
	"testing"

	"quorumta/bench/work"
)

// The published run has every cell, and checkAllMeasured names a cell that lacks a round.
func TestPublishedRunHasEveryCell(t *testing.T) {
	earlier, err := readEarlierResults("../docs/internals/performance/all.json")
	if err != nil {
		t.Fatal(err)
	}
	p := work.Plan{Rounds: 4, Cells: otherCells()}
	for _, with := range []string{"", "equal load", "rules and logins", "everything on"} {
		c := fullLoad()
		c.With = with
		p.Cells = append(p.Cells, c)
	}
	if err := checkAllMeasured([]work.Plan{p}, earlier); err != nil {
		t.Error(err)
	}
	if err := checkAllMeasured([]work.Plan{p}, earlier[1:]); err == nil || !strings.Contains(err.Error(), "10 KB × 50: only 3 of 4 rounds") {
		t.Errorf("checkAllMeasured without the first result = %v, want an error about 3 of 4 rounds", err)
	}
}
