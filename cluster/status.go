package cluster

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
)

// Nodes returns the status of every member as this node knows it, sorted by name.
func (n *Node) Nodes() (nodes []health.NodeStatus) {
	for _, x := range n.members() {
		o, alive := n.peers.Get(x.Name)
		if x.Name == n.o.Name {
			if errors.Is(n.failures.shutdownCause(), ErrRemoved) {
				continue // it may have learned this from a rejection, without the new map
			}
			o.Report = n.ownReport()
			alive = true
		} else if x.Incarnation != "" && o.Report.Incarnation != x.Incarnation {
			alive = false // the process that responds has not been admitted
		}
		node := health.NewNodeStatus(x, o.Report, alive)
		if err := n.checkPeer(x.Name); err != nil {
			node.Refusal = err.Error()
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// LivePeers returns the sorted names of the other members that have responded recently, including witnesses.
func (n *Node) LivePeers() []string {
	var names []string
	for _, member := range n.Nodes() {
		if member.Alive && member.Name != n.o.Name {
			names = append(names, member.Name)
		}
	}
	return names
}

// Reachable counts the members that have responded within the last second, including this node, and all
// members. It notices a partition sooner than health.NodeStatus.Alive.
func (n *Node) Reachable() (reachable, members int) {
	for _, member := range n.Nodes() {
		members++
		if member.Alive && (member.Name == n.o.Name || !n.peers.IsOverdue(member.Name)) {
			reachable++
		}
	}
	return reachable, members
}

// OthersLackQuorum reports whether so many members are known to have stopped that no shard can have a quorum without this
// node. A member that is merely silent may be running behind a partition.
func (n *Node) OthersLackQuorum() bool {
	shards := n.Shards()
	for _, id := range shards {
		s, _ := n.clusterMap.Current().Shard(id)
		running := 0
		for _, replica := range s.Replicas {
			name := control.NameOf(replica)
			peer, _ := n.peers.Get(name)
			if name != n.o.Name && !peer.Report.Draining && !peer.Exited {
				running++
			}
		}
		if running > len(s.Replicas)/2 {
			return false
		}
	}
	return len(shards) > 0
}

// members returns the members in the cluster map, or those in the options if there is no map yet.
func (n *Node) members() []control.Member {
	if c := n.clusterMap.Current(); len(c.Members) > 0 {
		return c.Members
	}
	var all []control.Member
	for _, name := range slices.Sorted(maps.Keys(n.o.Members)) {
		all = append(all, control.Member{Name: name, Address: n.o.Members[name]})
	}
	return all
}

// Status returns the state of every shard as this node knows it, in ascending order. For a shard without a
// local replica, it uses the leader's last report.
func (n *Node) Status() []health.ShardStatus {
	var shards []health.ShardStatus
	for _, id := range n.Shards() {
		shards = append(shards, n.shardStatus(id))
	}
	return shards
}

// ControlStatus returns the state of the control group, as shard 0.
func (n *Node) ControlStatus() health.ShardStatus { return n.shardStatus(0) }

// shardStatus returns the state of one shard, from the local replica if there is one and otherwise from the
// leader's last report.
func (n *Node) shardStatus(shard ShardID) health.ShardStatus {
	_, leaderReport := n.peers.Leader(shard)
	observation := health.ObservationFromReport(n.Leader(shard), leaderReport)
	if n.identity.Stage(shard) == identity.StageDamaged {
		observation.Stopped = cmp.Or(localOf(n).store.Damaged(shard), store.ErrDamaged).Error()
	}
	var ownApplied uint64 // without a local replica, observation.Applied is the leader's index
	if r, open := localOf(n).replicas.Get(shard); open {
		s := r.Status()
		ownApplied = s.Applied
		observation.Term = s.Term
		observation.Commit = s.Commit
		observation.Applied = s.Applied
		observation.Stopped = s.StopReason
		observation.Heartbeat = s.Heartbeat
		observation.Voters = idStrings(s.Voters)
		observation.Nonvoters = idStrings(s.Nonvoters)
		observation.Contacts = func(id string) time.Time { return s.Contacts[raft.ServerID(id)] }
	}
	observation.AppliedOn = func(name string) uint64 {
		if name == n.o.Name {
			return ownApplied
		}
		o, _ := n.peers.Get(name)
		return o.Report.Shards[shard].Applied
	}
	observation.OneZone = errors.Is(n.checkSecondZone(shard), ErrOneZone)
	s, _ := n.clusterMap.Current().Shard(shard)
	return health.NewShardStatus(shard, s, observation)
}

// idStrings converts Raft IDs to strings.
func idStrings(ids []raft.ServerID) []string {
	var all []string
	for _, id := range ids {
		all = append(all, string(id))
	}
	return all
}
