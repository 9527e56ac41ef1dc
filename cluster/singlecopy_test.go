package cluster

import (
	"testing"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

func TestSingleCopyShardsAreCounted(t *testing.T) {
	n1 := control.Member{Name: "n1"}
	n2 := control.Member{Name: "n2"}
	witness := control.Member{Name: "w", Witness: true}
	for name, c := range map[string]struct {
		members []control.Member
		seen    health.ShardObservation
		want    int
	}{
		"standalone":            {[]control.Member{n1}, health.ShardObservation{Voters: []string{"n1"}}, 0},
		"shrinking to one":      {[]control.Member{n1, {Name: "n2", Leaving: true}}, health.ShardObservation{Voters: []string{"n1"}}, 0},
		"grown to two":          {[]control.Member{n1, n2}, health.ShardObservation{Voters: []string{"n1"}}, 1},
		"only replica is down":  {[]control.Member{n1, n2}, health.ShardObservation{}, 1},
		"still copying":         {[]control.Member{n1, n2}, health.ShardObservation{Voters: []string{"n1"}, Nonvoters: []string{"n2"}}, 1},
		"created with two":      {[]control.Member{n1, n2}, health.ShardObservation{Voters: []string{"n1", "n2"}}, 0},
		"one node and witness":  {[]control.Member{n1, witness}, health.ShardObservation{Voters: []string{"n1", "w"}}, 1},
		"two nodes and witness": {[]control.Member{n1, n2, witness}, health.ShardObservation{Voters: []string{"n1", "n2", "w"}}, 0},
	} {
		planned := control.Shard{ID: 1, Replicas: []string{"n1"}}
		m := control.Map{Members: c.members, Shards: []control.Shard{planned}}
		c.seen.AppliedOn = func(string) uint64 { return 1 }
		if got := countSingleCopyShards(m, []health.ShardStatus{health.NewShardStatus(1, planned, c.seen)}); got != c.want {
			t.Errorf("%s: %d shards have a single copy, want %d", name, got, c.want)
		}
	}
}
