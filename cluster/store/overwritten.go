package store

import (
	"context"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/statedb"
)

// overwrittenRanges lists the key ranges of the state whose earlier values must be erased. An overwritten value leaves
// no tombstone, so an erase pass cannot find it by itself.
type overwrittenRanges struct {
	mu     sync.Mutex // guards ranges
	ranges []pebble.KeyRange
}

// EraseOverwritten makes the next erase pass remove the earlier values of a shard's rows with the given prefix,
// whose last byte must not be 0xff. The request does not survive a restart.
func (s *Store) EraseOverwritten(shard uint16, prefix []byte) {
	end := slices.Clone(prefix)
	end[len(end)-1]++
	from, to := statedb.KeyBounds(shard, statedb.KindReplicated, prefix, end)
	o := &s.erasure.overwritten
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ranges = append(o.ranges, pebble.KeyRange{Start: from, End: to})
	s.erasure.writes.Add(1) // so that the pass is not skipped
}

// compactOverwritten rewrites the tables in the ranges that EraseOverwritten has listed. Only the reclaimer calls it.
func (s *Store) compactOverwritten(ctx context.Context) error {
	o := &s.erasure.overwritten
	o.mu.Lock()
	pending := slices.Clone(o.ranges)
	o.mu.Unlock()
	if len(pending) == 0 {
		return nil
	}
	for _, keys := range pending {
		levels, err := s.state.SSTables(pebble.WithKeyRangeFilter(keys.Start, keys.End))
		if err != nil {
			return err
		}
		if err := s.touchTables(s.state, keys, levels[len(levels)-1]); err != nil {
			return err
		}
	}
	if err := s.FlushState(); err != nil {
		return err
	}
	for _, keys := range pending {
		if err := s.compact(ctx, s.state, keys); err != nil {
			return err
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ranges = o.ranges[len(pending):]
	return nil
}
