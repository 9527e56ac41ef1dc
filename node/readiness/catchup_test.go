package readiness

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
)

func TestCatchUp(t *testing.T) {
	voter := func(node string, applied uint64) api.Replica {
		return api.Replica{Node: node, Applied: applied, Voter: true}
	}
	synctest.Test(t, func(t *testing.T) {
		var notReady error
		shard := api.Shard{ID: 1, AssignedNodes: []string{"a", "b", "c"}}
		nodes := []api.Node{{Name: "a", Alive: true}, {Name: "b", Alive: true}, {Name: "c", Alive: true}, {Name: "d", Alive: true}}
		c := NewCatchUp("a", func() error { return notReady }, func() *api.Status { return &api.Status{Nodes: nodes, Shards: []api.Shard{shard}} })
		expect := func(situation string, want bool, leader string, index uint64, more ...api.Replica) {
			t.Helper()
			shard.Leader, shard.Replicas = leader, append(more, voter("b", index), voter("c", index))
			if err := c.Err(); (err == nil) != want {
				t.Errorf("%s: Err() = %v, want caught up: %v", situation, err, want)
			}
		}
		expect("no leader since the start", false, "", 500, voter("a", 500))
		expect("empty replica", false, "b", 500, voter("a", 0))
		expect("replacement does not vote yet", false, "b", 500, voter("a", 0), api.Replica{Node: "a", Applied: 500})
		expect("replica is moving here", true, "b", 500, api.Replica{Node: "a", Applied: 1}, voter("d", 500))
		expect("voter is behind the first index seen", false, "b", 600, voter("a", 400))
		expect("voter has reached that index", true, "b", 700, voter("a", 600))
		time.Sleep(time.Hour)
		expect("election", true, "", 700, voter("a", 700))
		expect("brief lag", true, "b", 9000, voter("a", 700))
		time.Sleep(lagGrace)
		expect("lasting lag", false, "b", 9000, voter("a", 700))
		expect("end of the lag", true, "b", 9000, voter("a", 9000))
		expect("replica is being rebuilt", false, "b", 9000, voter("a", 0))
		expect("replica has been rebuilt", true, "b", 9000, voter("a", 9000))
		shard.AssignedNodes = []string{"b", "c", "d"}
		expect("replica has moved away", true, "b", 9000, voter("d", 9000))
		shard.AssignedNodes = []string{"a", "b", "c"}
		expect("replica of a removed node is assigned here", true, "b", 9000)
		notReady = errors.New("no quorum")
		expect("partition", false, "b", 9000, voter("a", 9000))
		notReady = nil
		expect("behind after the partition", false, "b", 9500, voter("a", 9000))
	})
}
