package node

import (
	"slices"

	"quorumta/cluster/control"
	"quorumta/node/setup"
)

// keepsSingleCopy reports whether some mail will be stored on only one node, even after the cluster has placed
// replicas on the joining one.
func (n *joinService) keepsSingleCopy(joining setup.JoiningMember) bool {
	m := n.cluster.Map()
	members := slices.DeleteFunc(slices.Clone(m.Members), func(x control.Member) bool { return x.Leaving || x.Name == joining.Name })
	members = append(members, toControlMember(joining))
	fullNodes := 0
	for _, x := range members {
		if !x.Witness {
			fullNodes++
		}
	}
	if fullNodes < 2 {
		return true
	}
	// A shard with one replica gets more only if it can have three.
	hasOneReplica := func(s control.Shard) bool { return len(s.Replicas) == 1 }
	return min(m.Replication, len(members)) < control.DefaultReplication && slices.ContainsFunc(m.Shards, hasOneReplica)
}
