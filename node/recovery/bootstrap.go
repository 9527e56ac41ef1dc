package recovery

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

// Actor names recorded on the suspension of recovered mail.
const (
	ByRecover = "recover"
	byRestore = "restore"
)

// shardSeed describes how a shard of the new cluster starts.
type shardSeed struct {
	shard   control.Shard
	stateID [16]byte
	// suspendMail suspends the shard's mail, as of the backup time createdAt.
	suspendMail bool
	createdAt   time.Time
	command     string
	// recoveredAt is zero in a restore, whose replicas are built at different times and must be identical.
	recoveredAt time.Time
}

// bootstrapShard creates a shard from a state stream, and suspends its mail if b.hold is set.
func (db *dataBuilder) bootstrapShard(b shardSeed, cluster string, stream io.Reader) error {
	err := db.store.Bootstrap(b.shard.ID, bootstrapOptions(cluster, b), stream)
	if err != nil {
		return err
	}
	db.shards = append(db.shards, b.shard.ID)
	if !b.createdAt.IsZero() {
		if err := db.addTotalsGap(b.shard.ID, totals.Gap{Cause: totals.Restored, From: b.createdAt, Until: b.recoveredAt}); err != nil {
			return err
		}
	}
	if !b.suspendMail {
		return nil
	}
	st, err := db.store.State(b.shard.ID, cluster)
	if err != nil {
		return err
	}
	index, term := st.Applied()
	u := st.Update()
	defer u.Discard()
	// The source may itself be restored and still suspended. Resume first, so that the new suspension covers
	// the mail accepted since.
	at := b.createdAt.UTC().Truncate(time.Millisecond)
	results := state.Apply(u, u, index, term, event.Entry{Term: term, Groups: []event.Group{
		{At: at, Events: []event.Event{&event.Resumed{By: b.command}}},
		{At: at, Events: []event.Event{&event.Suspended{By: b.command, Backup: at}}},
	}})
	if !results[1].OK() {
		return fmt.Errorf("internal error: cannot suspend delivery for the mail in shard %d (result: %s)", b.shard.ID, results[1])
	}
	u.Commit(index, term, st.RunningDigest())
	return db.store.FlushState()
}

// initialRaftConfig returns the first Raft configuration of a shard.
func initialRaftConfig(s control.Shard) raft.Configuration {
	var c raft.Configuration
	for _, id := range s.InitialReplicas {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	return c
}

// initialClusterMap returns the first cluster map for the given shards, identical on every initial member. It
// allows the newest format version, since no older binary is a member.
func initialClusterMap(members []control.Member, replication int, shards []uint16) control.Map {
	m := control.Bootstrap(members, replication, len(shards))
	m.WantShards = 0
	m.FormatVersion = formatversion.Newest
	m.NextShardID = 1
	for i, id := range shards {
		m.Shards[i].ID = id
		m.NextShardID = max(m.NextShardID, id+1)
	}
	return m
}
