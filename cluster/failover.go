package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group"
	"quorumta/internal/rpc"
)

const methodPromises rpc.Method[promisesRequest, group.Promises] = "cluster.promises"

// groupPeers implements group.Peers, the queries that a group sends to other nodes outside Raft.
type groupPeers struct{ node *Node }

var _ group.Peers = groupPeers{}

// RefusesConnections implements group.Peers.
func (p groupPeers) RefusesConnections(ctx context.Context, id raft.ServerID) bool {
	err := p.node.port.Probe(ctx, nodeNameOf(id))
	return errors.Is(err, syscall.ECONNREFUSED)
}

// promisesRequest is the RPC request for a voter's group.Promises.
type promisesRequest struct {
	Shard ShardID       `json:"shard"`
	Voter raft.ServerID `json:"voter"`
	Term  uint64        `json:"term"`
}

// promises returns a shard's group.Options.Promises.
func (p groupPeers) promises(shard ShardID) func(context.Context, raft.ServerID, uint64) (group.Promises, error) {
	return func(ctx context.Context, voter raft.ServerID, term uint64) (group.Promises, error) {
		return methodPromises.Call(ctx, p.node.Call, nodeNameOf(voter), promisesRequest{shard, voter, term})
	}
}

// servePromises reports the local replica's promises to a new leader. A rebuilt node cannot report for its
// former incarnation.
func (n *Node) servePromises(_ context.Context, r promisesRequest) (group.Promises, error) {
	if string(r.Voter) != n.identity.RaftID() {
		return group.Promises{}, fmt.Errorf("%w: this node is %s, not %s", ErrNoSuchShard, n.identity.RaftID(), r.Voter)
	}
	g, err := localOf(n).group(r.Shard)
	if err != nil {
		return group.Promises{}, err
	}
	return g.Promises(r.Term)
}

// AwaitExclusive waits until no leader of the shard before term can deliver mail any more (PROTOCOL 25). It
// returns ErrNotLeader if this node does not lead the shard in term, or ctx is done first.
func (n *Node) AwaitExclusive(ctx context.Context, shard ShardID, term uint64) error {
	g, err := localOf(n).group(shard)
	if err != nil {
		return fmt.Errorf("%w: %w", group.ErrNotLeader, err)
	}
	return g.AwaitExclusive(ctx, term)
}

// Suspects reports whether the node has just failed to respond as a shard's leader. That is noticed sooner than
// its missing status reports.
func (n *Node) Suspects(name string) bool {
	return slices.ContainsFunc(localOf(n).replicas.All(), func(r *replica) bool {
		id := r.SuspectedLeader()
		return id != "" && nodeNameOf(id) == name
	})
}
