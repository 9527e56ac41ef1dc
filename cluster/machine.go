package cluster

import (
	"context"
	"errors"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
)

// ShardID identifies a shard. IDs range from 1 to 4095 and are never reused. ID 0 is the control group, which
// is internal to this package.
type ShardID = uint16

// Machine applies the entries of a shard.
type Machine interface {
	group.Machine
	// Empty reports whether the shard holds no data, so that it can be deleted. It is called on the shard's leader
	// about once a second while the shard is retiring.
	Empty(view group.View) bool
	// Checksum returns a checksum of the data that nodes without a replica cache, or 0 if it is unknown. The leader's
	// status reports carry it, so that these nodes need not poll for changes. It is called often, from any goroutine.
	Checksum() uint64
	// CountKeys counts the encrypted data by key. It is called from any goroutine, about once a second while
	// encryption is on.
	CountKeys(view group.View) health.KeyCounts
	// SecretPrefix returns the prefix of the rows that hold secrets. Their old values are erased from disk after
	// they have been encrypted again. It is called from any goroutine.
	SecretPrefix() []byte
	// Close is called once when this node's replica is deleted, after the last Apply and LeadershipLost. If the shard is
	// opened again later, it gets a new machine.
	Close()
}

// Errors returned by the methods of Node.
var (
	// ErrNoSuchShard means that the shard does not exist or has no replica on this node.
	ErrNoSuchShard = errors.New("this node has no replica of the shard")
	// ErrRemoved is returned by Run, and later by Open, when the node is no longer a member.
	ErrRemoved = errors.New("this node is no longer a cluster member")
	// ErrDiskFull means that too few of the shard's replicas have the minimum free space.
	ErrDiskFull = errors.New("the disk is full on too many of the shard's nodes; free some disk space")
	// ErrShardRetiring means that the shard accepts no new mail and will be deleted. It wraps ErrNotLeader.
	ErrShardRetiring = errutil.Mark(errors.New("the shard accepts no new mail because it is being emptied for removal"), group.ErrNotLeader)
)

// remoteErrors lists the errors that still match with errors.Is after a handler on another node has returned
// them.
var remoteErrors = map[string]error{
	"not-leader":      group.ErrNotLeader,
	"unknown-outcome": group.ErrUnknownOutcome,
	"too-large":       group.ErrTooLarge,
	"stopped":         group.ErrStopped,
	"no-such-shard":   ErrNoSuchShard,
	"token":           control.ErrToken,
	"disk-full":       ErrDiskFull,
	"overtaken":       control.ErrVersionConflict,
	"no-key":          encryption.ErrNoKey,
	"no-content":      ErrNoContent,
	"restricted":      ErrRestricted,
	"deadline":        context.DeadlineExceeded,
}

// AppliedView is a View of a shard's state after one entry of its log.
type AppliedView interface {
	group.View
	// Applied returns the index and term of that entry.
	Applied() (index, term uint64)
}
