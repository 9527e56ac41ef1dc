package cluster

import "slices"

// Holders returns the other members that may have a shard's data: its leader first, and unresponsive members
// last. While the shard moves, they include both its old and its new nodes.
func (n *Node) Holders(shard ShardID) []string {
	s, _ := n.clusterMap.Current().Shard(shard)
	leader := n.Leader(shard)
	var responsive, unresponsive []string
	for _, m := range n.members() {
		peer, alive := n.peers.Get(m.Name)
		_, reported := peer.Report.Shards[shard]
		if m.Name == n.o.Name {
			continue
		}
		if m.Name == leader {
			responsive = slices.Insert(responsive, 0, m.Name)
			continue
		}
		if !reported && !slices.Contains(s.Replicas, m.Name+"/"+m.Incarnation) {
			continue
		}
		if alive {
			responsive = append(responsive, m.Name)
		} else {
			unresponsive = append(unresponsive, m.Name)
		}
	}
	return append(responsive, unresponsive...)
}

// LeaderChecksum returns the checksum that the shard's leader last reported for its Machine. It returns 0
// if there is none, or if this node is the leader.
func (n *Node) LeaderChecksum(shard ShardID) uint64 {
	_, at := n.peers.Leader(shard)
	return at.Checksum
}
