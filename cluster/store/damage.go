package store

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// ErrDamaged means that this node's data for the shard is corrupt or has lost something that was synced. The
// replica cannot be trusted: remove it from the shard's configuration, Drop it, and rebuild it from the
// others. The node's other shards are unaffected.
var ErrDamaged = errors.New("this replica is damaged and must be rebuilt from the other replicas")

// ErrVoteLost is an ErrDamaged for a log that has lost a synced term or vote, so that the replica could vote
// twice.
var ErrVoteLost = fmt.Errorf("this node's saved vote in a leader election is missing from the Raft log: %w", ErrDamaged)

// unknownShard is the name of the damage record for damage that cannot be attributed to a shard.
const unknownShard = "unknown"

// damageRecords returns the directory of damage records.
func (s *Store) damageRecords() damageRecords {
	return damageRecords{fs: s.o.FS, dir: s.path("damaged")}
}

// Damaged returns an error wrapping ErrDamaged if damage has been recorded for the shard. Log and State refuse
// such a shard until Drop.
func (s *Store) Damaged(shard uint16) error {
	text, ok := s.damageRecords().read(strconv.Itoa(int(shard)))
	if !ok {
		return nil
	}
	return fmt.Errorf("shard %d: %w (%s)", shard, ErrDamaged, text)
}

// recordDamage durably records that the shard is damaged, so that the next start refuses it.
func (s *Store) recordDamage(shard uint16, cause error) error {
	return s.damageRecords().write(strconv.Itoa(int(shard)), cause.Error())
}

// failRead fails the store after a read error in a shard. Unlike an I/O error, corruption would stop the node
// again after a restart, so it is also recorded, and the next start refuses only that shard.
func (s *Store) failRead(op string, shard uint16, err error) error {
	err = s.withDamagedPath(op, err)
	if isCorruption(err) {
		if e := s.recordDamage(shard, err); e != nil {
			s.o.Log.Warn("failed to record the damage for the next start", "shard", shard, "err", e)
		}
	}
	return s.fail(err)
}

// failBackground fails the store after an error in a flush or compaction. Corruption is only logged if damage
// has already been recorded, because a refused shard's files remain until it is dropped. If the damaged table
// spans several shards, the next start determines which one is affected.
func (s *Store) failBackground(op string, err error) {
	err = s.withDamagedPath(op, fmt.Errorf("a background flush or compaction of the %s database failed: %w", op, err))
	if !isCorruption(err) {
		_ = s.fail(err)
		return
	}
	if s.damageRecords().exist() {
		s.o.Log.Error("a compaction read a file that is already known to be damaged", "err", err)
		return
	}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil &&
		len(info.Bounds.Start) >= statedb.PrefixLen && len(info.Bounds.End.Key) >= statedb.PrefixLen {
		if shard := statedb.ShardOf(info.Bounds.Start); statedb.ShardOf(info.Bounds.End.Key) == shard {
			if text, ok := s.droppedDamage.Load(shard); ok && strings.Contains(text.(string), info.Path) {
				s.o.Log.Info("a damaged file was removed together with its shard", "shard", shard, "err", err)
				return
			}
			_ = s.failRead(op, shard, err)
			return
		}
	}
	if e := s.damageRecords().write(unknownShard, err.Error()); e != nil {
		s.o.Log.Warn("failed to record the damage for the next start", "err", e)
	}
	_ = s.fail(err)
}

// findDamagedShards verifies every shard if unattributed damage was recorded. If it finds none, the damage is
// in unused data, and the record is kept so that compactions that hit it do not stop the node.
func (s *Store) findDamagedShards() error {
	text, ok := s.damageRecords().read(unknownShard)
	if !ok {
		return nil
	}
	s.o.Log.Warn("reading all shards to find the damaged one", "found", text)
	found := false
	for shard := range 1 << 16 {
		err := s.verifyShard(uint16(shard))
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		found = found || err != nil
	}
	if !found {
		s.o.Log.Error("a file is damaged in a part that no shard uses; when convenient, run quorumta cluster rejoin", "found", text)
		return nil
	}
	return s.damageRecords().remove(unknownShard)
}

// isCorruption reports whether err indicates corrupt data rather than an I/O failure.
func isCorruption(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, raftlog.ErrDamaged) || errors.Is(err, filesystem.ErrDamaged) || errors.Is(err, statedb.ErrDamaged)
}

// verifyShard reads a shard's entire log and state and returns an error that names any damaged file. It
// records the damage, so that the shard is refused, but does not fail the store.
func (s *Store) verifyShard(shard uint16) error {
	for _, part := range []struct {
		op   string
		db   *pebble.DB
		find func(row []byte) (statedb.Ref, bool)
	}{{"log", s.log, raftlog.RefOf}, {"state", s.state, s.db.Ref}} {
		err := s.db.Files.VerifyShard(part.db, shard, part.find)
		if err == nil {
			continue
		}
		err = fmt.Errorf("shard %d failed the integrity check of the %s database: %w", shard, part.op, s.withDamagedPath(part.op, err))
		if isCorruption(err) {
			err = errors.Join(fmt.Errorf("%w: %w", ErrDamaged, err), s.recordDamage(shard, err))
		}
		return err
	}
	return nil
}
