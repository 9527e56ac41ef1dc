package group

import (
	"context"

	"github.com/hashicorp/raft"
)

// MostHeartbeat is the former name of MaxHeartbeatTimeout.
//
// Deprecated: Use [MaxHeartbeatTimeout].
const MostHeartbeat = MaxHeartbeatTimeout

// Afar is the former name of AwaitReplication.
//
// Deprecated: Use [Group.AwaitReplication].
func (g *Group) Afar(ctx context.Context, term uint64, counts func(raft.ServerID) bool) (bool, error) {
	return g.AwaitReplication(ctx, term, counts)
}

// Alone is the former name of LacksCurrentFollower.
//
// Deprecated: Use [Group.LacksCurrentFollower].
func (g *Group) Alone(counts func(raft.ServerID) bool) bool {
	return g.LacksCurrentFollower(counts)
}

// Owes is the former name of HasUnsyncedEntries.
//
// Deprecated: Use [Group.HasUnsyncedEntries].
func (g *Group) Owes() bool { return g.HasUnsyncedEntries() }
