package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/internal/rpc"
)

const (
	methodReleased rpc.Method[controller.ReleaseRequest, bool] = "cluster.released"
	releaseTimeout                                             = time.Second
)

// isReleased queries the shard's leader and reports whether this node's replica has been removed from the
// shard's Raft configuration.
func (n *Node) isReleased(ctx context.Context, r controller.ReleaseRequest) bool {
	leader, _ := n.peers.Leader(r.Shard)
	if leader == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	released, err := methodReleased.Call(ctx, n.Call, leader, r)
	return err == nil && released
}

// serveReleased is the leader's side of isReleased.
func (n *Node) serveReleased(_ context.Context, r controller.ReleaseRequest) (bool, error) {
	if !r.CanConfirm(n.clusterMap.Current().Map) {
		return false, nil
	}
	h, err := localOf(n).group(r.Shard)
	if err != nil {
		return false, err
	}
	if _, ok := h.Term(); !ok {
		return false, group.ErrNotLeader
	}
	servers, _, settled := h.Configuration()
	inConfiguration := slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == r.ID })
	_, stillLeading := h.Term()
	return settled && stillLeading && !inConfiguration, nil
}
