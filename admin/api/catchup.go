package api

import (
	"fmt"
	"slices"
)

// CatchUpGoal holds, by shard, the first index that the leader was seen to have applied. Under load a replica is
// never level with its leader, but it must reach that index.
type CatchUpGoal map[uint16]uint64

// Obstacle returns why node does not have an up-to-date replica of a shard that is assigned to it, or "".
func (g CatchUpGoal) Obstacle(shard Shard, node string) string {
	if !slices.Contains(shard.AssignedNodes, node) {
		return ""
	}
	own := shard.ReplicaOn(node)
	leader := shard.ReplicaOn(shard.Leader)
	if leader.Applied == 0 {
		return fmt.Sprintf("shard %d has no leader", shard.ID)
	}
	if g[shard.ID] == 0 {
		g[shard.ID] = leader.Applied
	}
	shard.Applied = leader.Applied // instead of the index on the responding node, which may be the one that lags
	if !own.Voter || own.Applied < g[shard.ID] || !own.IsCaughtUp(&shard) {
		return fmt.Sprintf("%s is still catching up with shard %d", node, shard.ID)
	}
	return ""
}

// ReplicaOn returns the replica on node, or the zero value if that has applied nothing. A node that has lost its
// data is listed twice until its lost replica has been removed.
func (s *Shard) ReplicaOn(node string) (found Replica) {
	for _, r := range s.Replicas {
		if r.Node == node && r.Applied > found.Applied {
			found = r
		}
	}
	return found
}
