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

// copyToOwner writes an entry, as a shard stores it, to its owner, and reports whether the original may be deleted. That
// needs a copy or a newer entry in the owner. It tries only once, because a retry could follow a deletion and undo it.
func (b *Store) copyToOwner(ctx context.Context, shard, owner uint16, stored state.Entry) bool {
	if !b.syncShard(ctx, owner) {
		return false
	}
	var fenceIndex uint64
	if b.canFence() {
		b.mu.Lock()
		fenceIndex = b.cacheLocked(owner).index + 1
		b.mu.Unlock()
	}
	// A write precedes its fence. So the original either shows the write now, or the fence is still to come.
	if !b.syncShard(ctx, shard) {
		return false
	}
	b.mu.Lock()
	isUnchanged := b.cacheLocked(shard).entries[stored.Key] == stored
	newest, _ := b.newestCommittedLocked(stored.Key)
	isNewest := b.cacheLocked(shard).has(newest)
	ownerHasNewest := b.cacheLocked(owner).has(newest)
	b.mu.Unlock()
	if !isUnchanged || !isNewest {
		return isUnchanged && ownerHasNewest
	}
	// Without the exemption, a full budget would keep the entry from moving.
	return b.proposeOnce(ctx, owner, &event.EntrySet{
		Key: newest.Key, Value: newest.Value, Until: newest.Until, By: newest.By, Reason: newest.Reason,
		Budget: event.BudgetExempt, FenceIndex: fenceIndex,
	})
}

// has reports whether the shard has an entry whose times have been converted by its timeline.
func (s *shardCache) has(n state.Entry) bool {
	stored, exists := s.entries[n.Key]
	return exists && s.timeline.ConvertEntry(stored) == n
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
	return b.cacheLocked(owner).has(newest) && newest.Value == write.Value && newest.By == write.By && newest.Reason == write.Reason
}
