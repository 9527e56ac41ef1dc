package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/store/statedb"
)

// Drop durably deletes a shard's log, votes, state, snapshots and mark. It works while other shards are
// running, and on an unreadable shard. The shard's Raft group must have stopped. Its Log, State and Mark then
// refuse writes, and reopening them yields an empty shard.
//
// A voting replica may be dropped only after a configuration without it has been committed, since its votes
// are forgotten. The mark is deleted last, so the remains of an interrupted Drop are refused rather than
// mistaken for a new shard. Call Drop again in that case.
func (s *Store) Drop(shard uint16) error {
	s.mu.Lock()
	if l := s.logs[shard]; l != nil {
		l.MarkDropped()
	}
	st := s.states[shard]
	if st != nil {
		st.dropped.Store(true)
	}
	delete(s.logs, shard)
	delete(s.states, shard)
	s.logCount.Store(int64(len(s.logs)))
	s.mu.Unlock()
	if st != nil {
		st.mu.Lock() // waits for the current writer; no new one can start
		st.changes.Clear()
		st.mu.Unlock()
	}

	if err := s.deleteShardKeys("log", s.log, shard, pebble.Sync); err != nil {
		return err
	}
	if err := snapshot.RemoveDir(s.o.FS, s.snapshotDir(shard)); err != nil {
		return s.fail(fmt.Errorf("cannot drop shard %d from this node: %w", shard, err))
	}
	if err := s.deleteShardKeys("state", s.state, shard, pebble.NoSync); err != nil {
		return err
	}
	if err := s.FlushState(); err != nil {
		return err
	}
	s.excise("log", s.log, shard)
	// Excise also affects open Pebble snapshots, so skip it while a view is open. Views opened from now on are
	// empty.
	if st == nil || st.views.Load() == 0 {
		s.excise("state", s.state, shard)
	}
	if err := s.logWatermarks.Drop(shard); err != nil {
		return err
	}
	if text, ok := s.damageRecords().read(strconv.Itoa(int(shard))); ok {
		s.droppedDamage.Store(shard, text)
	}
	if err := s.damageRecords().remove(strconv.Itoa(int(shard))); err != nil {
		return s.fail(fmt.Errorf("cannot drop shard %d from this node: %w", shard, err))
	}
	return nil
}

// deleteShardKeys deletes all of a shard's keys from one database.
func (s *Store) deleteShardKeys(op string, db *pebble.DB, shard uint16, o *pebble.WriteOptions) error {
	from, to := statedb.ShardKeyRange(shard)
	batch := db.NewBatch()
	if err := batch.DeleteRange(from, to, nil); err != nil {
		return errors.Join(err, batch.Close())
	}
	return s.commit("delete a shard from the "+op+" database", batch, o)
}

// excise immediately removes a shard's deleted keys from the database's files, which frees the space and keeps
// compactions from reading damaged data. If it fails or is skipped, later compactions do the same.
func (s *Store) excise(op string, db *pebble.DB, shard uint16) {
	from, to := statedb.ShardKeyRange(shard)
	err := db.Excise(context.Background(), pebble.KeyRange{Start: from, End: to})
	if err != nil {
		s.o.Log.Warn("failed to remove the files of a dropped shard; later compactions will free the space", "store", op, "shard", shard, "err", err)
	}
}
