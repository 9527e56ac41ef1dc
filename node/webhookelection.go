package node

import (
	"context"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/internal/rpc"
)

const (
	// callHasAPIPort is the RPC that reports whether a member has an API port.
	callHasAPIPort rpc.Method[struct{}, bool] = "api.port"
	// portQueryTimeout limits that RPC, and electionTTL is how long its result is cached.
	portQueryTimeout = time.Second
	electionTTL      = 5 * time.Second
)

// webhookElection determines which node posts webhooks. One goroutine uses it.
type webhookElection struct {
	node      *cluster.Node
	isSilent  func() bool // may be nil
	checkedAt time.Time
	isElected bool
}

// shouldPost reports whether this node posts webhooks: it leads the first shard, or substitutes for that leader. The
// result of a substitute's election is cached for electionTTL.
func (e *webhookElection) shouldPost() bool {
	shards := e.node.Shards()
	if len(shards) == 0 || (e.isSilent != nil && e.isSilent()) {
		return false
	}
	first := slices.Min(shards)
	if _, isLeader := e.node.Term(first); isLeader {
		return true
	}
	if time.Since(e.checkedAt) < electionTTL {
		return e.isElected
	}
	var alive []string
	for _, n := range e.node.Nodes() {
		if n.Alive {
			alive = append(alive, n.Name)
		}
	}
	e.isElected = substitutesForLeader(e.node.Name(), e.node.Leader(first), alive, e.hasPort)
	e.checkedAt = time.Now()
	return e.isElected
}

// substitutesForLeader reports whether self posts instead of the first shard's leader. It does if the leader
// has no API port and self is the first live member with one.
func substitutesForLeader(self, leader string, alive []string, hasPort func(string) bool) bool {
	if leader == "" || leader == self || hasPort(leader) {
		return false
	}
	for _, name := range alive {
		if name == self || hasPort(name) {
			return name == self
		}
	}
	return false
}

// hasPort reports whether a member has an API port. An unresponsive one is assumed to, since it may be
// posting.
func (e *webhookElection) hasPort(member string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), portQueryTimeout)
	defer cancel()
	has, err := callHasAPIPort.Call(ctx, e.node.Call, member, struct{}{})
	return has || err != nil
}
