package node

import (
	"slices"
	"testing"

	"quorumta/admin/webui/auth"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

func TestRestrictedWitnessCannotSignSessions(t *testing.T) {
	nodes := []health.NodeStatus{{Name: "n1"}, {Name: "n2"}, {Name: "w"}}
	m := control.Map{Members: []control.Member{{Name: "n1"}, {Name: "n2"}, {Name: "w", Witness: true}}}
	local := []auth.Key{{ID: "n1", Node: "n1"}, {ID: "w-earlier", Node: "w"}, {ID: "removed", Node: "n9"}}
	responses := map[string][]auth.Key{
		"n2": {{ID: "n2"}, {ID: "w-relayed", Node: "w"}},
		"w":  {{ID: "w"}, {ID: "w-as-n2", Node: "n2"}},
	}
	check := func(want ...string) {
		t.Helper()
		var got []string
		for _, k := range mergeSessionKeys(local, responses, sessionSigners(nodes, m)) {
			got = append(got, k.ID)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("keys = %v, want %v", got, want)
		}
	}
	check("n1", "n2", "w", "w-as-n2", "w-earlier", "w-relayed")
	m.ActiveKey = 1
	check("n1", "n2")
}
