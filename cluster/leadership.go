package cluster

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/internal/errutil"
)

// leadershipGroups adapts this node's replicas to controller.LeadershipGroups.
type leadershipGroups struct{ node *Node }

// All implements controller.LeadershipGroups.
func (l leadershipGroups) All() (all []controller.GroupStatus) {
	for _, r := range localOf(l.node).replicas.All() {
		all = append(all, leadershipStatus(r))
	}
	return all
}

// Get implements controller.LeadershipGroups.
func (l leadershipGroups) Get(shard uint16) (controller.GroupStatus, error) {
	r, err := localOf(l.node).group(shard)
	if err != nil {
		return controller.GroupStatus{}, err
	}
	return leadershipStatus(r), nil
}

// Transfer implements controller.LeadershipGroups.
func (l leadershipGroups) Transfer(ctx context.Context, shard uint16, id string) error {
	r, err := localOf(l.node).group(shard)
	if err != nil {
		return err
	}
	return r.Transfer(ctx, raft.ServerID(id))
}

// newLeadershipBalancer creates the service that transfers shard leadership between nodes.
func (n *Node) newLeadershipBalancer() *controller.Balancer {
	return controller.NewBalancer(controller.BalancerOptions{
		Self:            n.o.Name,
		Peers:           n.peers,
		Groups:          leadershipGroups{n},
		PreferredLeader: func(shard uint16) string { return n.clusterMap.Current().LeaderByShard[shard] },
		Leaving: func(name string) bool {
			x, ok := n.clusterMap.Current().Member(name)
			return !ok || x.Leaving
		},
		Cordoned:         func(name string) bool { return n.clusterMap.Current().Cordoned(name) },
		IneligibleToLead: n.ineligibleToLead,
		Call:             n.Call,
		Log:              n.o.Log,
	})
}

// leadershipStatus describes a replica for controller.Balancer.
func leadershipStatus(r *replica) controller.GroupStatus {
	s := r.Status()
	return controller.GroupStatus{Shard: r.shard, IsLeader: s.IsLeader, Commit: s.Commit, Voters: idStrings(s.Voters), Term: s.Term}
}

// Transfer transfers the shard's leadership to the named node, which must be an up-to-date voter. It can be
// called on any member.
func (n *Node) Transfer(ctx context.Context, shard ShardID, to string) error {
	leader := n.Leader(shard)
	if leader == "" {
		return errutil.Mark(fmt.Errorf("cannot transfer the leadership of shard %d: the shard has no leader", shard), group.ErrNotLeader)
	}
	if leader == to {
		return nil
	}
	_, err := controller.TransferRPC.Call(ctx, n.Call, leader, controller.TransferRequest{Shard: shard, To: to})
	return err
}

// Drain transfers all of this node's leaderships and declines new ones until the process exits. It returns
// when the node leads nothing or ctx is done, or at once if all other nodes are down or draining.
func (n *Node) Drain(ctx context.Context) error { return n.leadershipBalancer.Drain(ctx) }
