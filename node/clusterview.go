package node

import (
	"quorumta/cluster"
)

// clusterView answers the components' questions about the members and about this node's role among them.
type clusterView struct {
	cluster *cluster.Node
}
