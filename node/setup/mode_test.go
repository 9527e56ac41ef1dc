package setup

import "testing"

func TestNodesThatOthersCanJoinAreManagedByPushes(t *testing.T) {
	for name, c := range map[string]struct {
		nodes []Node
		want  string
	}{
		"standalone":        {PlanNodesOnOneHost(1, "127.0.0.1", 7900), ""},
		"three on loopback": {PlanNodesOnOneHost(3, "127.0.0.1", 7900), managedByPush},
		"first machine":     {PlanMachineNode("10.0.0.1", 7900), managedByPush},
	} {
		if got := (Plan{Nodes: c.nodes}).nodeSettings(c.nodes[0]).ManagedBy; got != c.want {
			t.Errorf("%s: managed_by is %q, want %q", name, got, c.want)
		}
	}
}
