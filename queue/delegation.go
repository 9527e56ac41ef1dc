package queue

import (
	"slices"

	"quorumta/queue/leader"
)

// DelegationCandidates returns the other full replicas of a shard that may deliver its mail for this node, in a stable order.
// missing is true if one more exists but is down or draining. Cordoned nodes and witnesses do not count.
func (q *Queue) DelegationCandidates(shard uint16) (ready []string, missing bool) {
	holders := q.node.Holders(shard)
	if len(holders) == 0 {
		return nil, false
	}
	for _, n := range q.node.Nodes() {
		if n.Witness || q.node.Map().Cordoned(n.Name) || !slices.Contains(holders, n.Name) {
			continue
		}
		if !n.Alive || n.Draining || slices.Contains(n.Stopped, shard) {
			missing = true
		} else {
			ready = append(ready, n.Name)
		}
	}
	// Each node starts with its successor, so that the load of several faulty nodes is spread.
	slices.Sort(ready)
	first, _ := slices.BinarySearch(ready, q.self.Node)
	return slices.Concat(ready[first:], ready[:first]), missing
}

// ReadOnlyLeader returns a Leader that only reads this node's replica of a shard that another node leads in term. It
// returns nil if there is no healthy replica.
func (q *Queue) ReadOnlyLeader(shard uint16, term uint64) *leader.Leader {
	if !q.shards.HasReplica(shard) || !q.node.Healthy() {
		return nil
	}
	return leader.NewReadOnly(q.shards.ctx, q.leaderOptions, shard, term)
}
