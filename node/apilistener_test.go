package node

import (
	"slices"
	"testing"
)

// TestOnlyOneNodePostsWebhooks covers every placement of the API port relative to the leader.
func TestOnlyOneNodePostsWebhooks(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	for _, x := range []struct {
		leader string
		ports  []string
		want   string
	}{
		{"n1", []string{"n2", "n3"}, "n2"}, {"n1", []string{"n3"}, "n3"}, {"n2", []string{"n1", "n3"}, "n1"},
		{"n2", nodes, ""}, {"n1", []string{"n1"}, ""}, {"", nodes, ""}, // the leader posts, or there is no leader yet
	} {
		got := ""
		for _, self := range x.ports {
			if substitutesForLeader(self, x.leader, nodes, func(name string) bool { return slices.Contains(x.ports, name) }) {
				got += self
			}
		}
		if got != x.want {
			t.Errorf("with leader %s and the API on %q, the substitute is %q, want %q", x.leader, x.ports, got, x.want)
		}
	}
}
