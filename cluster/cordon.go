package cluster

import (
	"context"

	"quorumta/cluster/controller"
)

// SetCordoned cordons or uncordons a member. A cordoned member votes, but leads only the groups that no other
// member can lead. The setting outlasts restarts and new incarnations.
func (n *Node) SetCordoned(ctx context.Context, name string, cordoned bool) error {
	action := controller.ActionUncordon
	if cordoned {
		action = controller.ActionCordon
	}
	return n.controller.Submit(ctx, controller.Command{Action: action, Name: name})
}

// Yields reports whether this node is cordoned and about to hand over the shard, so that it should not deliver.
func (n *Node) Yields(shard ShardID) bool { return n.leadershipBalancer.Yields(shard) }

// isCordoned reports whether this node is cordoned.
func (n *Node) isCordoned() bool { return n.clusterMap.Current().Cordoned(n.o.Name) }
