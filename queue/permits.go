package queue

import (
	"time"

	"quorumta/queue/permits"
)

// newPermits creates the manager of this node's shares of cluster-wide limits.
func (q *Queue) newPermits() *permits.Node {
	return permits.New(permits.Options{
		Node:        q.self.Node,
		Members:     q.members,
		Leaders:     q.members,
		Now:         time.Now,
		LacksQuorum: q.lacksQuorum,
	})
}

// PermitGranted returns a channel that is signaled when this node's share of any limit grows, so that waiting
// messages can proceed. It must have only one reader.
func (q *Queue) PermitGranted() <-chan struct{} { return q.permits.Granted() }

// Permit returns this node's share of the cluster-wide limit with the given key. connections is the connection
// limit for the whole cluster, or 0 for none; rate limits are always shared. Permit does not block: shares are
// requested in the background once the permit is used.
func (q *Queue) Permit(key string, connections int) *permits.Permit {
	return q.permits.Permit(key, connections)
}
