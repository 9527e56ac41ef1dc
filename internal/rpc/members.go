package rpc

import "context"

// Members is this node's view of the other cluster members. It is safe for concurrent use, and only Call
// blocks.
type Members interface {
	// Others returns their names, responsive members first.
	Others() []string
	// Alive reports whether a member has responded recently.
	Alive(node string) bool
	// Call sends an RPC and waits for the response or the end of ctx. After an error other than
	// ErrNoMethod, the method may still have run.
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	// Holders returns the other members that may have a shard's data: its leader first, and unresponsive
	// members last.
	Holders(shard uint16) []string
}

// Leaders is this node's view of the shards and their leaders. It is safe for concurrent use and never blocks.
type Leaders interface {
	// Shards returns the cluster's shards in ascending order. The list is empty until a new node has received
	// the cluster map.
	Shards() []uint16
	// Leader returns the node that leads a shard, or "" if none is known.
	Leader(shard uint16) string
	// IsActiveLeader reports whether this node is the active leader, which has applied all entries of earlier terms.
	IsActiveLeader(shard uint16) bool
	// Term returns the term in which this node leads the shard. ok is true only while its lease is valid.
	Term(shard uint16) (term uint64, ok bool)
}
