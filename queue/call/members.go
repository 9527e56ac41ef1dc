package call

import "context"

// Members are the other nodes of the cluster, as this one sees them. Any number of
// goroutines may call the methods; only Call waits.
type Members interface {
	// Others names them, those that have answered lately first.
	Others() []string
	// Alive reports whether a member has answered lately.
	Alive(node string) bool
	// Call runs a method on one, and waits for its answer or for the end of ctx. Where it
	// fails, the method may have run, but for ErrNoMethod. It is a Func, for Do.
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
}

// Leaders says which shards there are and who leads them, as far as this node knows. Any
// number of goroutines may call the methods; none waits.
type Leaders interface {
	// Shards lists the shards of the cluster, ascending. There are none at a node that has
	// joined and has not heard of them yet.
	Shards() []uint16
	// Leader names the node that leads a shard; "" if none is known to.
	Leader(shard uint16) string
	// Led reports whether this node is the leader and has an office: its state has all that
	// was committed before.
	Led(shard uint16) bool
	// Term is the term in which this node leads a shard and may act: its lease runs.
	Term(shard uint16) (term uint64, ok bool)
}
