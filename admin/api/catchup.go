package api

import (
	"fmt"
	"slices"
)

// CatchUpGoal holds, by shard, the first index that the leader was seen to have applied. Under load a replica is
// never level with its leader, but it must reach that index.
type CatchUpGoal map[uint16]uint64

// ObserveNode calls ObserveShard for the control group and the shards, until it finds an obstacle, which it returns.
func (g CatchUpGoal) ObserveNode(status *Status, node string) (obstacle string) {
	for _, shard := range append([]Shard{status.Control}, status.Shards...) {
		if reason := g.ObserveShard(shard, node); reason != "" {
			return reason
		}
	}
	return ""
}

// ObserveShard sets the goal of a shard that is assigned to node, the first time that it sees the shard with a leader.
// It returns why the node's replica is not yet up to date, or "".
func (g CatchUpGoal) ObserveShard(shard Shard, node string) (obstacle string) {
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
