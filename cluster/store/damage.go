package store

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/rows"
)

// ErrDamaged: what this node has of the shard was found damaged, or something that
// was synced is missing from it. Nothing of this replica can be relied on: take it
// out of the shard's configuration, Drop it, and have it made anew from the
// others. The node's other shards are not concerned.
var ErrDamaged = errors.New("this replica is damaged and must be rebuilt from the other replicas")

// ErrForgotten is ErrDamaged where the log has lost a term or a vote that was
// synced, so that the replica could vote twice.
var ErrForgotten = fmt.Errorf("the log has lost a vote: %w", ErrDamaged)

// unknown is the name of the note about damage of which nobody knows the shard.
const unknown = "unknown"

func (s *Store) notes() notes { return notes{fs: s.o.FS, dir: s.path("damaged")} }

// Damaged is nil, or what an earlier run has found of the shard, wrapping
// ErrDamaged. Log and State refuse a damaged shard until Drop.
func (s *Store) Damaged(shard uint16) error {
	text, ok := s.notes().read(strconv.Itoa(int(shard)))
	if !ok {
		return nil
	}
	return fmt.Errorf("shard %d: %w (%s)", shard, ErrDamaged, text)
}

// noteDamage has the next start refuse the shard.
func (s *Store) noteDamage(shard uint16, found error) error {
	return s.notes().write(strconv.Itoa(int(shard)), found.Error())
}

// failRead is fail for what was read of a shard. Damage, unlike a disk that does
// not answer, is there at the next start too and would stop the node again: a note
// has that start refuse the shard instead.
func (s *Store) failRead(what string, shard uint16, err error) error {
	err = s.named(what, err)
	if damaged(err) {
		if e := s.noteDamage(shard, err); e != nil {
			s.o.Log.Warn("failed to record the damage for the next start", "shard", shard, "err", e)
		}
	}
	return s.fail(err)
}

// failBackground is fail for a flush or a compaction, which stops the node, unless
// the damage that it has found was noted before: what a refused shard has on disk
// stops nobody until it is dropped. Where a table is of several shards, the next
// start finds out which one is concerned.
func (s *Store) failBackground(what string, err error) {
	err = s.named(what, fmt.Errorf("%s: work in the background: %w", what, err))
	if !damaged(err) {
		_ = s.fail(err)
		return
	}
	if s.notes().exist() {
		s.o.Log.Error("a compaction read a file that is already known to be damaged", "err", err)
		return
	}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil && len(info.Bounds.Start) >= rows.PrefixLen && len(info.Bounds.End.Key) >= rows.PrefixLen {
		if shard := rows.ShardOf(info.Bounds.Start); rows.ShardOf(info.Bounds.End.Key) == shard {
			if text, ok := s.mended.Load(shard); ok && strings.Contains(text.(string), info.Path) {
				s.o.Log.Info("a damaged file was removed together with its shard", "shard", shard, "err", err)
				return
			}
			_ = s.failRead(what, shard, err)
			return
		}
	}
	if e := s.notes().write(unknown, err.Error()); e != nil {
		s.o.Log.Warn("failed to record the damage for the next start", "err", e)
	}
	_ = s.fail(err)
}

// inspect reads every shard when damage was noted of which nobody knows the shard.
// Where nothing is found it is in what nobody reads, and the note remains: the
// compaction that finds it stops the node no more.
func (s *Store) inspect() error {
	text, ok := s.notes().read(unknown)
	if !ok {
		return nil
	}
	s.o.Log.Warn("reading all shards to find the damaged one", "found", text)
	found := false
	for shard := range 1 << 16 {
		err := s.verify(uint16(shard))
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		found = found || err != nil
	}
	if !found {
		s.o.Log.Error("a file is damaged in a part that no shard uses; let the node rejoin as new when convenient", "found", text)
		return nil
	}
	return s.notes().remove(unknown)
}

// damaged reports whether the error is of what was read, and not of the reading.
func damaged(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, raftlog.ErrDamaged) || errors.Is(err, filesystem.ErrDamaged) || errors.Is(err, rows.ErrDamaged)
}

// verify reads everything of a shard's log and state and says what is damaged,
// naming the file. Unlike a read that is in the way of the mail it stops nothing:
// it notes what it found, and the shard is refused.
func (s *Store) verify(shard uint16) error {
	for _, part := range []struct {
		what string
		db   *pebble.DB
		find func(row []byte) (rows.Ref, bool)
	}{{"log", s.log, raftlog.RefOf}, {"state", s.state, s.large.Ref}} {
		err := s.large.Files.ReadThrough(part.db, shard, part.find)
		if err == nil {
			continue
		}
		err = fmt.Errorf("shard %d: verify %s: %w", shard, part.what, s.named(part.what, err))
		if damaged(err) {
			err = errors.Join(fmt.Errorf("%w: %w", ErrDamaged, err), s.noteDamage(shard, err))
		}
		return err
	}
	return nil
}
