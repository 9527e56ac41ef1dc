package applications

import (
	"slices"
	"testing"
)

// Events are posted by one node, whichever of them have the port for applications.
func TestOneNodePosts(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	for _, x := range []struct {
		leader string
		ports  []string
		want   string
	}{
		{"n1", []string{"n2", "n3"}, "n2"}, {"n1", []string{"n3"}, "n3"}, {"n2", []string{"n1", "n3"}, "n1"},
		{"n2", nodes, ""}, {"n1", []string{"n1"}, ""}, {"", nodes, ""}, // the leader does it, or nobody yet
	} {
		got := ""
		for _, self := range x.ports {
			if substitutesForLeader(self, x.leader, nodes, func(name string) bool { return slices.Contains(x.ports, name) }) {
				got += self
			}
		}
		if got != x.want {
			t.Errorf("%s leads, %q have the port: %q posts, not %q", x.leader, x.ports, got, x.want)
		}
	}
}
