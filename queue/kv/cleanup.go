package kv

import (
	"context"
	"strings"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// cleanupInterval is how often a leader looks for expired or misplaced entries.
	cleanupInterval = 10 * time.Second
	// maxCleanupBatch is how many entries of a shard are deleted or moved at a time.
	maxCleanupBatch = 200
)

// cleanUp deletes expired entries from the shards that this node leads, and moves entries whose owner shard has
// changed.
func (b *Store) cleanUp(ctx context.Context) {
	now := b.o.Clock.Now()
	shards := b.o.Leaders.Shards()
	ctx, cancel := context.WithTimeout(ctx, cleanupInterval)
	defer cancel()
	for _, shard := range shards {
		if _, isLeader := b.o.Leaders.Term(shard); !isLeader || !b.syncShard(ctx, shard) {
			continue
		}
		var expired, misplaced []state.Entry
		b.mu.Lock()
		s := b.cacheLocked(shard)
		for _, stored := range s.entries {
			n := s.timeline.ConvertEntry(stored)
			at, _ := ownerShard(shards, n.Key)
			if len(expired)+len(misplaced) >= maxCleanupBatch {
				continue
			}
			switch {
			case n.IsExpired(now):
				if stored.IsExpired(s.timeline.ToStamp(now)) { // the state checks this, by its timestamps
					expired = append(expired, stored)
				}
			case at != shard && !strings.HasPrefix(n.Key, state.TimelinePrefix):
				misplaced = append(misplaced, stored)
			}
		}
		b.mu.Unlock()
		if b.o.Clock.IsTrusted() {
			for _, n := range expired {
				b.proposeOnce(ctx, shard, &event.EntryDeleted{Key: n.Key, Until: n.Until})
			}
		}
		b.moveToOwners(ctx, shard, misplaced)
	}
}

// proposeOnce proposes an event, and reports whether it was applied. On failure, cleanUp finds the entry again.
func (b *Store) proposeOnce(ctx context.Context, shard uint16, e event.Event) bool {
	g := event.Group{ID: b.o.NewID(shard), Events: []event.Event{e}}
	v := b.o.Shards.Propose(ctx, shard, g)
	return v.IsDefinite() && v.Result.OK()
}
