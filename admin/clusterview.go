package admin

import (
	"context"

	"quorumta/cluster"
)

// clusterView is what this node knows about the members. The services that act on the cluster embed it.
type clusterView struct {
	node *cluster.Node
	// syncMap makes this node's cluster map usable as evidence that a request needs no change. It fails without a
	// quorum.
	syncMap func(context.Context) error
}
