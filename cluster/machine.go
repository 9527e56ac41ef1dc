package cluster

import (
	"context"
	"errors"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/internal/system/encryption"
	"quorumta/internal/system/errmark"
)

// ShardID identifies a shard. IDs range from 1 to 4095 and are never reused. ID 0 is the control group, which
// is internal to this package.
type ShardID = uint16

// Types used by a shard's state machine.
type (
	// View reads a shard's state.
	View = group.View
	// Batch collects the effects of entries.
	Batch = group.Batch
	// Entry is one committed log entry.
	Entry = group.Entry
	// Result is the machine's verdict on one group of an entry.
	Result = group.Result
)

// Machine applies the entries of a shard.
type Machine interface {
	group.Machine
	// Empty reports whether the shard holds no data, so that it can be deleted. It is called on the shard's leader
	// about once a second while the shard is retiring.
	Empty(view View) bool
	// Checksum returns a checksum of the data that nodes without a replica cache, or 0 if it is unknown. The leader's
	// status reports carry it, so that these nodes need not poll for changes. It is called often, from any goroutine.
	Checksum() uint64
	// CountKeys counts the encrypted data by key. It is called from any goroutine, about once a second while
	// encryption is on.
	CountKeys(view View) KeyCounts
	// SecretPrefix returns the prefix of the rows that hold secrets. Their old values are erased from disk after
	// they have been encrypted again. It is called from any goroutine.
	SecretPrefix() []byte
	// Close is called once when this node's replica is deleted, after the last Apply and Unlead. If the shard is
	// opened again later, it gets a new machine.
	Close()
}

// Handler serves an RPC from another node. from is the name in the caller's certificate.
type Handler = wire.Handler

// CallError is an error that a handler on another node returned.
type CallError = wire.CallError

// MaxEntry is the maximum size of a proposed entry, in bytes.
const MaxEntry = group.MaxEntry

// Errors returned by the methods of Node.
var (
	// ErrNotLeader means that nothing was proposed. Retry at the leader, or use another shard.
	ErrNotLeader = group.ErrNotLeader
	// ErrUnknownOutcome means that the entry may or may not commit. Query the same shard until the outcome is
	// known (PROTOCOL 19).
	ErrUnknownOutcome = group.ErrUnknownOutcome
	// ErrTooLarge means that the entry exceeds MaxEntry and was not proposed.
	ErrTooLarge = group.ErrTooLarge
	// ErrStopped means that this node's replica of the shard has stopped.
	ErrStopped = group.ErrStopped
	// ErrNoSuchShard means that the shard does not exist or has no replica on this node.
	ErrNoSuchShard = errors.New("this node has no replica of the shard")
	// ErrUnreachable means that an RPC got no response. The handler may have run.
	ErrUnreachable = wire.ErrUnreachable
	// ErrNoMethod means that the other node's version lacks the RPC method. The error also matches
	// ErrUnreachable.
	ErrNoMethod = wire.ErrNoMethod
	// ErrToken means that the join token is unknown, used or expired.
	ErrToken = control.ErrToken
	// ErrRemoved is returned by Run, and later by Open, when the node is no longer a member.
	ErrRemoved = errors.New("this node is no longer a cluster member")
	// ErrDiskFull means that too few of the shard's replicas have the minimum free space.
	ErrDiskFull = errors.New("the disk is full on too many of the shard's nodes; free some disk space")
	// ErrShardRetiring means that the shard accepts no new mail and will be deleted. It wraps ErrNotLeader.
	ErrShardRetiring = errmark.With(errors.New("the shard accepts no new mail because it is being emptied for removal"), ErrNotLeader)
)

// remoteErrors lists the errors that still match with errors.Is after a handler on another node has returned
// them.
var remoteErrors = map[string]error{
	"not-leader":      ErrNotLeader,
	"unknown-outcome": ErrUnknownOutcome,
	"too-large":       ErrTooLarge,
	"stopped":         ErrStopped,
	"no-such-shard":   ErrNoSuchShard,
	"token":           ErrToken,
	"disk-full":       ErrDiskFull,
	"overtaken":       ErrVersionConflict,
	"no-key":          encryption.ErrNoKey,
	"no-content":      ErrNoContent,
	"restricted":      ErrRestricted,
	"deadline":        context.DeadlineExceeded,
}

// AppliedView is a View of a shard's state after one entry of its log.
type AppliedView interface {
	View
	// Applied returns the index and term of that entry.
	Applied() (index, term uint64)
}
