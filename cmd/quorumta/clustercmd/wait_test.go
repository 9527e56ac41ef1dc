package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

// statusWith returns the status that n1 reports when the replicas of n1, n2 and n3 have the given indexes.
func statusWith(applied ...uint64) *api.Status {
	s := &api.Status{}
	shard := api.Shard{ID: 1, Leader: "n2", Applied: applied[0], AssignedNodes: []string{"n1", "n2", "n3"}}
	for i, name := range shard.AssignedNodes {
		s.Nodes = append(s.Nodes, api.Node{Name: name, Alive: true, Configuration: &api.Configuration{}})
		shard.Replicas = append(shard.Replicas, api.Replica{Node: name, Voter: true, Applied: applied[i]})
	}
	s.Control, s.Shards = api.Shard{Leader: "n2"}, []api.Shard{shard}
	return s
}

func TestWaitEndsOnlyWhenTheNodeHasCaughtUp(t *testing.T) {
	c, goal := waitCmd{Node: "n1"}, api.CatchUpGoal{}
	for _, step := range []struct {
		status *api.Status
		want   string
	}{
		{statusWith(5, 0, 0), "no leader"}, // the leader has not reported yet
		{statusWith(5, 90, 90), "catching up"},
		{statusWith(90, 9000, 9000), "catching up"},
		{statusWith(8990, 9100, 9100), ""},
	} {
		if got := c.obstacle(step.status, goal); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("obstacle(%v) = %q, want %q", step.status.Shards[0].Replicas, got, step.want)
		}
	}
	down := statusWith(9100, 9100, 9100)
	down.Nodes[2].Alive = false
	if got := c.obstacle(down, goal); got != "" {
		t.Errorf("another node is down: obstacle = %q, want none", got)
	}
	if c.Spare = true; !strings.Contains(c.obstacle(down, goal), "cannot be stopped") {
		t.Error("--spare does not wait for the node that is down")
	}
	keyless := statusWith(9100, 9100, 9100)
	keyless.Encryption = &api.Encryption{Keys: []api.EncryptionKey{{State: "needed", MemoryOnly: []string{"n1"}}}}
	if got := c.obstacle(keyless, goal); !strings.Contains(got, "only in memory") {
		t.Errorf("a restart would lose a key: obstacle = %q", got)
	}
}
