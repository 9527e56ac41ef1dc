package kv

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// otherShardTimeout limits how long a write waits for the cluster map, and for a shard that does not own its key.
const otherShardTimeout = 2 * time.Second

// moveToOwners moves entries from a shard to their owner shards. The nodes fetch the copies before the originals are
// deleted, so that they do not miss a decision in between.
func (b *Store) moveToOwners(ctx context.Context, shard uint16, entries []state.Entry) {
	copiedKeys := map[uint16][]string{} // by owner
	for _, n := range entries {
		if owner, _ := ownerShard(b.o.Leaders.Shards(), n.Key); owner != shard && b.copyToOwner(ctx, shard, owner, n) {
			copiedKeys[owner] = append(copiedKeys[owner], n.Key)
		}
	}
	for owner, keys := range copiedKeys {
		b.syncAllNodes(ctx, owner)
		for _, key := range keys {
			b.proposeOnce(ctx, shard, &event.EntryDeleted{Key: key})
		}
	}
}

// copyToOwner writes an entry of a shard to its owner, unless it has been superseded, and reports whether the original may
// be deleted. It tries only once, because a retry could follow a deletion of the entry and undo it.
func (b *Store) copyToOwner(ctx context.Context, shard, owner uint16, n state.Entry) bool {
	// Without the exemption, a full budget would keep the entry from moving.
	e := &event.EntrySet{Key: n.Key, Value: n.Value, Until: n.Until, By: n.By, Reason: n.Reason, Budget: event.BudgetExempt}
	if !b.syncShard(ctx, owner) {
		return false
	}
	if b.canFence() {
		b.mu.Lock()
		e.FenceIndex = b.cacheLocked(owner).index + 1
		b.mu.Unlock()
	}
	// A write precedes its fence. So the original either shows the write now, or the fence is still to come.
	if !b.syncShard(ctx, shard) {
		return false
	}
	b.mu.Lock()
	newest, _ := b.newestCommittedLocked(n.Key)
	b.mu.Unlock()
	return newest != n || b.proposeOnce(ctx, owner, e)
}

// formerOwners returns the shards other than its owner that have an entry with the key.
func (b *Store) formerOwners(key string) []uint16 {
	shards := b.o.Leaders.Shards()
	owner, _ := ownerShard(shards, key)
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(shards), func(shard uint16) bool {
		_, exists := b.cacheLocked(shard).entries[key]
		return !exists || shard == owner
	})
}

// stopMoves fences the shards, so that no copy that was read before the call can arrive after it, and then updates their
// caches. It fails only if the key's owner does not confirm the fence.
func (b *Store) stopMoves(ctx context.Context, key string) (err error) {
	mapCtx, cancel := context.WithTimeout(ctx, otherShardTimeout)
	defer cancel()
	b.o.RefreshShards(mapCtx)
	shards := b.o.Leaders.Shards()
	owner, _ := ownerShard(shards, key)
	var fences sync.WaitGroup
	for _, shard := range shards {
		fences.Go(func() {
			if shard != owner {
				ctx, cancel := context.WithTimeout(ctx, otherShardTimeout)
				defer cancel()
				b.fence(ctx, shard)
			} else if !b.fence(ctx, shard) {
				err = fmt.Errorf("shard %d has not responded, so %w", shard, ErrLocalOnly)
			}
		})
	}
	fences.Wait()
	return err
}

// fence commits an EntriesFenced to a shard, if the format version allows it, and reports whether the shard's cache has
// then matched the leader's state.
func (b *Store) fence(ctx context.Context, shard uint16) bool {
	for b.o.ReachesQuorum(shard) {
		isFenced := !b.canFence() || b.proposeOnce(ctx, shard, &event.EntriesFenced{})
		if isFenced && b.syncShard(ctx, shard) {
			return true
		}
		if !timeutil.Sleep(ctx, leaderRetryInterval) {
			break
		}
	}
	return false
}

// canFence reports whether the cluster's format version has fences.
func (b *Store) canFence() bool { return b.o.FormatVersion() >= formatversion.Fences }

// hasTakenEffect reports whether no shard has the entry that a write deletes, or whether the entry that it sets is the
// newest and is in its owner shard.
func (b *Store) hasTakenEffect(write *localWrite) bool {
	owner, _ := ownerShard(b.o.Leaders.Shards(), write.Key)
	b.mu.Lock()
	defer b.mu.Unlock()
	newest, exists := b.newestCommittedLocked(write.Key)
	if write.isDeletion {
		return !exists
	}
	s := b.cacheLocked(owner)
	isInOwner := s.timeline.ConvertEntry(s.entries[write.Key]) == newest
	return isInOwner && newest.Value == write.Value && newest.By == write.By && newest.Reason == write.Reason
}
