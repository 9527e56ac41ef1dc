package queue

import (
	"context"
	"slices"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
)

// clusterTransport is the part of *cluster.Node that the queue uses to reach Raft logs and other nodes. Tests
// wrap it to inject faults. It is safe for concurrent use; cluster.Node documents the methods.
type clusterTransport interface {
	CheckAccepting(shard uint16) error
	Leader(shard uint16) string
	Propose(ctx context.Context, shard uint16, term uint64, data []byte) ([]group.Result, error)
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
}

// members is this node's view of the cluster's membership and shard leaders. It implements rpc.Members and
// rpc.Leaders.
type members struct {
	clusterTransport
	node   *cluster.Node
	shards *shards
}

// Others returns the names of the other members, responsive ones first. It implements rpc.Members.
func (m *members) Others() []string {
	var alive, unresponsive []string
	for _, n := range m.node.Nodes() {
		if n.Name == m.node.Name() {
			continue
		}
		if n.Alive {
			alive = append(alive, n.Name)
		} else {
			unresponsive = append(unresponsive, n.Name)
		}
	}
	return append(alive, unresponsive...)
}

// Alive reports whether the member has responded recently. It implements rpc.Members.
func (m *members) Alive(name string) bool {
	return !m.node.Suspects(name) &&
		slices.ContainsFunc(m.node.Nodes(), func(n health.NodeStatus) bool { return n.Name == name && n.Alive })
}

// Holders returns the other members that may have a shard's data. It implements rpc.Members.
func (m *members) Holders(shard uint16) []string { return m.node.Holders(shard) }

// Shards returns the IDs of the cluster's shards. It implements rpc.Leaders.
func (m *members) Shards() []uint16 { return m.node.Shards() }

// IsActiveLeader reports whether this node is the shard's active leader. It implements rpc.Leaders.
func (m *members) IsActiveLeader(shard uint16) bool { return m.shards.activeLeader(shard) != nil }

// Term returns the term in which this node leads the shard with a valid lease. It implements rpc.Leaders.
func (m *members) Term(shard uint16) (uint64, bool) { return m.node.Term(shard) }
