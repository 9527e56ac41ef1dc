package cluster

import (
	"errors"

	"quorumta/cluster/group"
)

// Poisoned reports whether a log entry that cannot be applied has stopped a replica on any member, or has ever
// been skipped (PROTOCOL 22).
func (n *Node) Poisoned() bool {
	if len(n.Map().Skips) > 0 {
		return true
	}
	for _, r := range localOf(n).replicas.All() {
		if _, ok := errors.AsType[*group.EntryPanicError](r.Err()); ok {
			return true
		}
	}
	for _, name := range n.peers.Names() {
		peer, _ := n.peers.Get(name)
		for _, replica := range peer.Report.Shards {
			if replica.PoisonIndex != 0 {
				return true
			}
		}
	}
	return false
}
