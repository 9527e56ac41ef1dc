package mailimport

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// storedShard is a replica in a data directory. Its methods are safe for concurrent use.
type storedShard struct {
	dir *dataDir
	ID  uint16
}

// Applied returns the index of the last entry in the state, or 0 if there is no state or that is unknown.
func (s *storedShard) Applied() uint64 {
	if s.dir.state == nil {
		return 0
	}
	head, err := s.dir.rows.Head(s.dir.state, s.ID)
	s.addProblem(err)
	if head == nil {
		return 0
	}
	if head.Restoring {
		s.addProblem(errors.New("the state is incomplete, because the node was installing a snapshot"))
		return 0
	}
	return head.Applied
}

// addProblem adds an error, unless it is nil, to the directory's problems.
func (s *storedShard) addProblem(err error) {
	if err != nil {
		s.dir.addProblem(fmt.Errorf("shard %d: %w", s.ID, err))
	}
}

// Get returns a row of the state. It returns false if the row does not exist or is unreadable.
func (s *storedShard) Get(key []byte) ([]byte, bool) {
	value, ok, err := s.Read(key)
	s.addProblem(err)
	return value, ok
}

// Read is like Get, but returns the error for an unreadable row instead of adding it to the problems.
func (s *storedShard) Read(key []byte) ([]byte, bool, error) {
	if s.dir.state == nil {
		return nil, false, nil
	}
	return s.dir.rows.Get(s.dir.state, statedb.Key(s.ID, statedb.KindReplicated, key))
}

// Keys returns the readable keys of the state in [lo, hi), in ascending order.
func (s *storedShard) Keys(lo, hi []byte) (keys []string) {
	from, to := statedb.KeyBounds(s.ID, statedb.KindReplicated, lo, hi)
	s.walk(s.dir.state, from, to, func(key []byte) { keys = append(keys, string(key[statedb.PrefixLen:])) })
	slices.Sort(keys)
	return slices.Compact(keys)
}

// walk calls f for the keys in [from, to). If it meets damage, it starts again from the end, so it may call f
// twice for a key.
func (s *storedShard) walk(db *pebble.DB, from, to []byte, f func(key []byte)) {
	if db == nil {
		return
	}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		s.addProblem(err)
		return
	}
	for ok := it.First(); ok; ok = it.Next() {
		f(it.Key())
	}
	if err := it.Error(); err != nil {
		s.addProblem(err)
		for ok := it.Last(); ok; ok = it.Prev() {
			f(it.Key())
		}
	}
	s.addProblem(it.Close())
}

// Entry returns the data of a log entry.
func (s *storedShard) Entry(index uint64) ([]byte, error) {
	entry, err := raftlog.ReadEntry(s.dir.log, s.dir.rows.Files, s.ID, index)
	return entry.Data, err
}

// Entries returns the readable commands in the log that follow an index, whether or not they were committed.
func (s *storedShard) Entries(after uint64) iter.Seq[raft.Log] {
	return func(yield func(raft.Log) bool) {
		if s.dir.log == nil {
			return
		}
		all := s.dir.inWAL[s.ID] // may include entries that have been deleted
		var retained indexRange
		from, to := raftlog.EntryKeys(s.ID)
		s.walk(s.dir.log, from, to, func(key []byte) {
			if _, index, ok := raftlog.ParseEntryKey(key); ok {
				all = all.including(index)
				retained = retained.including(index)
			}
		})
		// Even a witness deletes entries only after its state has counted them as applied.
		if applied := s.Applied(); retained.first > applied+1 {
			s.addProblem(fmt.Errorf("the readable state ends at entry %d, but the log begins at entry %d; the mail in between is missing", applied, retained.first))
		}
		for index := max(all.first, after+1); index <= all.last; index++ {
			entry, err := raftlog.ReadEntry(s.dir.log, s.dir.rows.Files, s.ID, index)
			if errors.Is(err, raft.ErrLogNotFound) { // compacted, or in a damaged WAL, which has been reported
				continue
			}
			switch {
			case err != nil:
				s.addProblem(fmt.Errorf("cannot read log entry %d: %w", index, err))
			case entry.Type == raft.LogCommand && len(entry.Data) > 0 && !yield(entry):
				return
			}
		}
	}
}
