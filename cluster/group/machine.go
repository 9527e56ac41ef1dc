package group

import (
	"errors"
)

// Machine is a shard's replicated state machine.
type Machine interface {
	Applier
	// LeadershipAcquired is called when this node has become the leader in term and has applied all entries of earlier
	// terms. It must not block. LeadershipLost is called when that leadership ends. The calls alternate and come from
	// one goroutine per shard.
	LeadershipAcquired(term uint64)
	LeadershipLost()
}

// Errors returned by the methods of Group.
var (
	// ErrNotLeader means that nothing was proposed. Retry at the leader, or use another shard. Errors
	// with another cause add it with errutil.Mark, which keeps the match for errors.Is but omits its text.
	ErrNotLeader = errors.New("the node is not the leader of the shard")
	// ErrUnknownOutcome means that the entry may or may not commit. Query the same shard until the outcome is
	// known (PROTOCOL 19).
	ErrUnknownOutcome = errors.New("it is unknown whether the write was committed")
	// ErrTooLarge means that the entry exceeds MaxEntry and was not proposed.
	ErrTooLarge = errors.New("the Raft log entry exceeds the limit of 1 MiB")
	// ErrRefused means that the change is invalid for the shard's current configuration and was not proposed.
	ErrRefused = errors.New("the change to the shard was refused")
	// ErrStopped means that this node's replica of the shard has stopped. Status reports the reason.
	ErrStopped = errors.New("the replica has stopped")
)
