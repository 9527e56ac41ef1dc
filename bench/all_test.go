package main

import (
	"strings"
	"testing"

	"quorumta/bench/work"
)

// The run that the docs keep can judge every cell, and a cell that was not measured is named.
func TestTheKeptRunHasEveryCell(t *testing.T) {
	kept, err := readEarlierResults("../docs/internals/performance/all.json")
	if err != nil {
		t.Fatal(err)
	}
	p := work.Plan{Rounds: 3, Cells: otherCells()}
	for _, with := range []string{"", "equal load", "rules and logins", "everything on"} {
		c := fullLoad()
		c.With = with
		p.Cells = append(p.Cells, c)
	}
	if err := checkAllMeasured([]work.Plan{p}, kept); err != nil {
		t.Error(err)
	}
	if err := checkAllMeasured([]work.Plan{p}, kept[1:]); err == nil || !strings.Contains(err.Error(), "10 KB × 50: 2 of 3 rounds") {
		t.Errorf("without a result: %v", err)
	}
}
