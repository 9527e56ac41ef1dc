package clustering

import (
	"strings"
	"testing"

	"quorumta/internal/admin/api"
)

// Settings that must be identical but differ are printed with each node's value.
func TestStatusReportsDifferingSettings(t *testing.T) {
	node := func(name, digest string) api.Node {
		return api.Node{Name: name, LocalStatus: api.LocalStatus{Configuration: &api.Configuration{Digest: digest}}}
	}
	witness := node("w", "cc")
	witness.Witness = true
	for _, c := range []struct {
		status api.Status
		want   []string
	}{
		{api.Status{Nodes: []api.Node{node("n1", "aa"), node("n2", "aa"), witness, {Name: "dead"}}}, nil},
		{api.Status{Nodes: []api.Node{node("n1", "bb"), node("n2", "aa"), node("n3", "aa")}}, []string{"different configurations: aa (n2, n3), bb (n1)", "config push"}},
		{
			api.Status{Differences: []api.Difference{{Setting: "cluster.acknowledge", Text: "zones (n1, n2), majority (n3)"}}},
			[]string{"cluster.acknowledge", "zones (n1, n2), majority (n3)", "restart"},
		},
	} {
		var out strings.Builder
		printDifferences(&out, &c.status)
		if len(c.want) == 0 && out.Len() > 0 {
			t.Errorf("printDifferences() printed %q, want nothing", out.String())
		}
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("printDifferences() printed %q, want it to contain %q", out.String(), want)
			}
		}
	}
}
