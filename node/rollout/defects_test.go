package rollout

import (
	"fmt"
	"slices"
	"testing"

	"quorumta/admin/api"
)

func TestPushIsRefusedForDefectsThatNoMemberHas(t *testing.T) {
	rule := func(node string) Defects { return Defects{Added: []Defect{{Key: "rule", Text: "rule on " + node}}} }
	line := Defects{Added: []Defect{{Key: "line", Text: "line", InTable: true}}}
	const advice = "; to proceed anyway, use --accept defect or --force"
	for name, c := range map[string]struct {
		q      api.PushRequest
		byNode []Defects
		// want has the output of each node, and the useless lines.
		want    string
		invalid bool
	}{
		"new":              {api.PushRequest{}, []Defects{rule("n1"), rule("n2")}, "[rule on n1" + advice + "] [rule on n1" + advice + "] []", true},
		"new on one node":  {api.PushRequest{}, []Defects{{}, rule("n2")}, "[] [rule on n2" + advice + "] []", true},
		"known to another": {api.PushRequest{}, []Defects{rule("n1"), {Known: []string{"rule"}}}, "[] [] []", false},
		"forced":           {api.PushRequest{Force: true}, []Defects{rule("n1"), {}}, "[rule on n1] [] []", false},
		"partial":          {api.PushRequest{Partial: true}, []Defects{rule("n1"), {}}, "[rule on n1" + advice + "] [] []", true},
		"line":             {api.PushRequest{}, []Defects{line, {}}, "[line" + advice + "] [] []", true},
		"line of one file": {api.PushRequest{Partial: true}, []Defects{line, line}, "[] [] [line]", false},
		"forced file":      {api.PushRequest{Partial: true, Force: true}, []Defects{line, line}, "[line] [line] []", false},
	} {
		out := &api.PushResponse{Nodes: make([]api.NodePushResult, 2)}
		reportNewDefects(&c.q, c.byNode, out)
		got := fmt.Sprint(out.Nodes[0].Output, out.Nodes[1].Output, out.UselessLines)
		if invalid := slices.ContainsFunc(out.Nodes, func(n api.NodePushResult) bool { return n.Invalid }); got != c.want || invalid != c.invalid {
			t.Errorf("%s: got %s, invalid: %v; want %s, %v", name, got, invalid, c.want, c.invalid)
		}
	}
}
