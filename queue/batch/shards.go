package batch

import (
	"context"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Shards gives write access to the logs of all shards; every event is committed through it. Package queue
// implements it in propose.go. It is safe for concurrent use.
type Shards interface {
	// Propose submits a group to the shard's leader, on any node, without retrying. It is used for new mail,
	// outcomes, operator actions and shared entries. If the verdict is definite and OK, a quorum has the group
	// on stable storage and the leader has applied it.
	Propose(ctx context.Context, shard uint16, g event.Group) Verdict
	// Commit appends an encoded entry to the log in the given term, and takes ownership of it. Only the
	// shard's active leader calls it. On success a quorum has the entry on stable storage, this node has
	// applied it, and there is one result per group. Any error other than ErrNotProposed means that the
	// outcome is unknown.
	Commit(ctx context.Context, shard uint16, term uint64, entry []byte) ([]state.Result, error)
	// RoundTrip returns the minimum round-trip time to a quorum of the shard's replicas, or 0 if unknown. It
	// is called for every group and must be fast.
	RoundTrip(shard uint16) time.Duration
}
