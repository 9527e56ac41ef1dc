package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// openBulkFiles opens the bulk files. The databases must already be open.
func (s *Store) openBulkFiles() error {
	files, err := statedb.OpenBulkFiles(s.o.FS, s.path("bulk"), s.o.MemoryBytes, filesystem.MaxCachedFiles())
	if err != nil {
		return err
	}
	s.db, err = statedb.Open(s.state, files)
	if err != nil {
		return fmt.Errorf("error reading the shard's data: %w", s.withDamagedPath("state", err))
	}
	return s.protectSetAside()
}

const (
	// moveBatchBytes is the number of bytes moved before their old files are removed. It limits
	// the extra space that collecting needs.
	moveBatchBytes = 32 << 20
	// smallLogsBytes is the total size of logs whose entries are always cheap to move.
	smallLogsBytes = 64 << 20
	// readerWait is how long a pass waits for open views before it gives up.
	readerWait = 2 * time.Second
)

// movePolicy selects the bulk files that are worth emptying. A file without live values
// is removed under any policy.
type movePolicy struct {
	// Live values are moved out of files sealed before this time, and out of younger files
	// until allowanceBytes have been moved.
	sealedBefore   time.Time
	allowanceBytes int64
	// largeLogs also moves entries of large logs, which are retained for a lagging replica.
	// Otherwise these stay for as long as they fill half of the bulk files.
	largeLogs bool
}

// shardData is the log and the state of a shard.
type shardData struct {
	id    uint16
	log   *raftlog.Log
	state *State
}

// shards returns the undamaged shards that have data. complete is false if a shard is damaged
// or not open, and may therefore refer to any file.
func (s *Store) shards() (all []shardData, complete bool, err error) {
	s.mu.Lock()
	ids := slices.Collect(maps.Keys(s.logs))
	s.mu.Unlock()
	add := func(shard uint16) error {
		ids = append(ids, shard)
		return nil
	}
	if err := errors.Join(statedb.ForEachShard(s.log, add), statedb.ForEachShard(s.state, add)); err != nil {
		return nil, false, fmt.Errorf("cannot list the shards in the data directory: %w", err)
	}
	slices.Sort(ids)
	complete = true
	for _, id := range slices.Compact(ids) {
		switch log, state := s.openShard(id); {
		case s.Damaged(id) != nil, log == nil || state == nil:
			complete = false
		default:
			all = append(all, shardData{id, log, state})
		}
	}
	return all, complete, nil
}

// collectBulkFiles removes sealed bulk files, oldest first, after moving their live values into the
// Pebbles. It stops at the first file that the policy retains. Every step is idempotent, so
// an interrupted call leaves no state behind.
func (s *Store) collectBulkFiles(ctx context.Context, p movePolicy) error {
	sealed := s.db.Files.Sealed() // first: a shard that is opened later refers to none of them
	if len(sealed) == 0 {
		return nil
	}
	shards, complete, err := s.shards()
	if err != nil || !complete {
		return err
	}
	var empty []uint64
	var total, batch int64
	for _, file := range sealed {
		move := file.SealedAt.Before(p.sealedBefore) || total < p.allowanceBytes
		moved, err := s.evacuateBulkFiles(ctx, shards, file.Number, move, move && (p.largeLogs || s.logsAreSparse(shards)))
		if errors.Is(err, statedb.ErrInUse) {
			break
		}
		if err != nil {
			return err
		}
		empty = append(empty, file.Number)
		total += moved
		batch += moved
		if batch >= moveBatchBytes {
			if err := s.removeEvacuatedFiles(ctx, empty); err != nil {
				return err
			}
			empty = nil
			batch = 0
		}
	}
	return s.removeEvacuatedFiles(ctx, empty)
}

// logsAreSparse reports whether the logs are small, or fill less than half of the bulk files.
func (s *Store) logsAreSparse(shards []shardData) bool {
	var logBytes int64
	for _, shard := range shards {
		logBytes += shard.log.BytesFrom(0)
	}
	return logBytes <= smallLogsBytes || 2*logBytes < s.db.Files.Size()
}

// evacuateBulkFiles removes all references to the bulk files up to the given one and returns the
// bytes moved. It fails with statedb.ErrInUse if it finds a value that it may not move.
func (s *Store) evacuateBulkFiles(ctx context.Context, shards []shardData, file uint64, moveRows, moveEntries bool) (total int64, err error) {
	inFile := func(r statedb.Ref) bool { return statedb.FileOf(r) <= file }
	for _, shard := range shards {
		ref, found, err := shard.log.OldestRef()
		switch {
		case err != nil:
			return total, err
		case !found || !inFile(ref):
			continue
		case !moveEntries:
			return total, statedb.ErrInUse
		}
		moved, err := shard.log.Inline(inFile)
		total += moved
		if err != nil {
			return total, err
		}
	}
	// An update in progress may have copied a reference from the log. Once it has ended and
	// its changes are written, the state's Pebble lists every remaining reference.
	if !s.awaitReaders(ctx) {
		return total, statedb.ErrInUse
	}
	for _, shard := range shards {
		if err := shard.state.writeChanges(); err != nil {
			return total, err
		}
		moved, err := s.db.Inline(shard.id, lockableState{shard.state}, file, moveRows)
		total += moved
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// removeEvacuatedFiles removes evacuated bulk files. Both Pebbles are made durable first, so that a
// crash cannot bring a reference back. The files stay if a view may still read them.
func (s *Store) removeEvacuatedFiles(ctx context.Context, files []uint64) error {
	if len(files) == 0 {
		return nil
	}
	if err := s.FlushState(); err != nil {
		return err
	}
	if err := s.runCommitStep("flush the Raft log to disk", func() error { return s.log.LogData([]byte("cut"), pebble.Sync) }); err != nil {
		return err
	}
	if !s.awaitReaders(ctx) {
		return nil
	}
	for _, file := range files {
		if err := s.db.Files.Remove(file); err != nil {
			return err
		}
	}
	return nil
}

// lockableState adapts a State to statedb.State.
type lockableState struct{ *State }

func (s lockableState) Lock()   { s.mu.Lock() }
func (s lockableState) Unlock() { s.mu.Unlock() }

// Fail implements statedb.State.
func (s lockableState) Fail(err error) error { return s.store.failRead("state", s.shard, err) }

// Write implements statedb.State.
func (s lockableState) Write(b *pebble.Batch) error {
	if s.dropped.Load() {
		return b.Close()
	}
	return s.store.commit("write the shard's data", b, pebble.NoSync)
}
