package cluster

import (
	"context"
	"errors"
	"syscall"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group"
)

const methodStanding = "cluster.standing"

// groupPeers implements group.Peers, the queries that a group sends to other nodes outside Raft.
type groupPeers struct{ node *Node }

var _ group.Peers = groupPeers{}

// Refused implements group.Peers.
func (p groupPeers) Refused(ctx context.Context, id raft.ServerID) bool {
	err := p.node.port.Probe(ctx, nameOf(id))
	return errors.Is(err, syscall.ECONNREFUSED)
}

// standingRequest is the RPC request for a group.Standing.
type standingRequest struct {
	Shard ShardID       `json:"shard"`
	Dead  raft.ServerID `json:"dead"`
}

// Standing implements group.Peers.
func (p groupPeers) Standing(ctx context.Context, id raft.ServerID, shard uint16, dead raft.ServerID) (at group.Standing, err error) {
	err = p.node.callJSON(ctx, nameOf(id), methodStanding, standingRequest{shard, dead}, &at)
	return at, err
}

// serveStanding returns the local replica's assessment of a leader that the caller suspects to be dead.
func (n *Node) serveStanding(ctx context.Context, r standingRequest) (group.Standing, error) {
	h, err := localOf(n).group(r.Shard)
	if err != nil {
		return group.Standing{}, err
	}
	return h.Standing(ctx, r.Dead), nil
}
