package group

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"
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

// Standing is the former name of LeaderAssessment.
//
// Deprecated: Use [LeaderAssessment].
type Standing = LeaderAssessment

// Standing is the former name of AssessLeader.
//
// Deprecated: Use [Group.AssessLeader].
func (g *Group) Standing(ctx context.Context, leader raft.ServerID) LeaderAssessment {
	return g.AssessLeader(ctx, leader)
}

// KeepPoison is the former name of PoisonSaver.
//
// Deprecated: Use [PoisonSaver].
func KeepPoison(fs vfs.FS, dir string) func(shard uint16, index uint64, data []byte) (string, error) {
	return PoisonSaver(fs, dir)
}
