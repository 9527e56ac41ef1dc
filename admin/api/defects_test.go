package api

import (
	"slices"
	"testing"
)

func TestDefectsAreListedOnce(t *testing.T) {
	node := func(name string, more int, defects ...Defect) Node {
		return Node{Name: name, Configuration: &Configuration{Defects: defects, DefectCount: len(defects) + more}}
	}
	first, second := Defect{"blocked", 1, "never matches"}, Defect{"blocked", 7, "never matches"}
	s := Status{Nodes: []Node{
		node("n1", 0, Defect{"quorumta.yaml", 12, "unused"}, first),
		node("n2", 5, Defect{"quorumta.yaml", 14, "unused"}, first, second),
		{Name: "n3"},
	}}
	want := []string{
		"DEFECT in the configuration of n1, n2: quorumta.yaml:12: unused",
		"DEFECT in the configuration of n1, n2: blocked:1: never matches",
		"DEFECT in the configuration of n2: blocked:7: never matches",
		"DEFECT in the configuration of n2: 5 more; run quorumta check",
	}
	if got := s.DescribeDefects(); !slices.Equal(got, want) {
		t.Errorf("DescribeDefects() = %q, want %q", got, want)
	}
}
