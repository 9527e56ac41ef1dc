package cluster

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group"
	"quorumta/cluster/lead"
	"quorumta/internal/system/errmark"
	"quorumta/internal/system/rpc"
)

// ledGroups adapts this node's replicas to lead.Groups.
type ledGroups struct{ node *Node }

// All implements lead.Groups.
func (l ledGroups) All() (all []lead.Group) {
	for _, r := range localOf(l.node).replicas.All() {
		all = append(all, leadershipStatus(r))
	}
	return all
}

// Get implements lead.Groups.
func (l ledGroups) Get(shard uint16) (lead.Group, error) {
	r, err := localOf(l.node).group(shard)
	if err != nil {
		return lead.Group{}, err
	}
	return leadershipStatus(r), nil
}

// Transfer implements lead.Groups.
func (l ledGroups) Transfer(ctx context.Context, shard uint16, id string) error {
	r, err := localOf(l.node).group(shard)
	if err != nil {
		return err
	}
	return r.Transfer(ctx, raft.ServerID(id))
}

// newMover creates the service that transfers shard leadership between nodes.
func (n *Node) newMover() *lead.Mover {
	return lead.New(lead.Options{
		Self:      n.o.Name,
		Peers:     n.peers,
		Groups:    ledGroups{n},
		Preferred: func(shard uint16) string { return n.clusterMap.Current().Lead[shard] },
		Leaving: func(name string) bool {
			x, ok := n.clusterMap.Current().Member(name)
			return !ok || x.Leaving
		},
		Cordoned: func(name string) bool { return n.clusterMap.Current().Cordoned(name) },
		Unfit:    n.ineligibleToLead,
		Ask:      rpc.Untyped(n.Call),
		Log:      n.o.Log,
	})
}

// leadershipStatus describes a replica for package lead.
func leadershipStatus(r *replica) lead.Group {
	s := r.Status()
	return lead.Group{Shard: r.shard, Leads: s.Leads, Commit: s.Commit, Voters: idStrings(s.Voters), Term: s.Term}
}

// Transfer transfers the shard's leadership to the named node, which must be an up-to-date voter. It can be
// called on any member.
func (n *Node) Transfer(ctx context.Context, shard ShardID, to string) error {
	leader := n.Leader(shard)
	if leader == "" {
		return errmark.With(fmt.Errorf("cannot transfer the leadership of shard %d: the shard has no leader", shard), group.ErrNotLeader)
	}
	if leader == to {
		return nil
	}
	_, err := lead.TransferRPC.Call(ctx, n.Call, leader, lead.Request{Shard: shard, To: to})
	return err
}

// Drain transfers all of this node's leaderships and declines new ones until the process exits. It returns
// when the node leads nothing or ctx is done, or at once if all other nodes are down or draining.
func (n *Node) Drain(ctx context.Context) error { return n.leaderMover.Drain(ctx) }
