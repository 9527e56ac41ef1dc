package kv

import (
	"context"
	"slices"
	"time"

	"quorumta/internal/timeutil"
)

const (
	// leaderWait is how long a reader waits for a shard's leader, which is long enough for an election.
	leaderWait = 3 * time.Second
	// leaderRetryInterval is how often it tries to reach the leader meanwhile.
	leaderRetryInterval = 50 * time.Millisecond
)

// AwaitCurrent reports whether Get reflects every change to the keys that was committed more than maxAge ago. If this node
// has not compared its caches with the leaders' since then, it does so now. With a maxAge other than 0, a shard that has
// lost its quorum while others work counts as unchanged, provided that this process has loaded it.
func (b *Store) AwaitCurrent(ctx context.Context, maxAge time.Duration, keys ...string) bool {
	shards := b.o.Leaders.Shards()
	since := time.Now().Add(-maxAge)
	for _, shard := range b.outdatedShards(shards, keys, since, maxAge == 0) {
		if !b.awaitLeader(ctx, shard) && (maxAge == 0 || !b.isOutOfService(shard, maxAge)) {
			return false
		}
	}
	return len(shards) > 0
}

// outdatedShards returns the shards that own or still have one of the keys. Unless all is set, it omits those whose
// caches have matched the leader's state since a time.
func (b *Store) outdatedShards(shards []uint16, keys []string, since time.Time, all bool) (outdated []uint16) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, shard := range shards {
		s := b.cacheLocked(shard)
		concerns := func(key string) bool {
			owner, _ := ownerShard(shards, key)
			_, exists := s.entries[key]
			return exists || owner == shard
		}
		if (all || s.matchedAt.Before(since)) && slices.ContainsFunc(keys, concerns) {
			outdated = append(outdated, shard)
		}
	}
	return outdated
}

// awaitLeader is syncShard with retries. Once the shard has been without a quorum for leaderWait, it tries only once, so
// that the clients of the fallback queue are not delayed. A node that has just started or resumed is not that far yet.
func (b *Store) awaitLeader(ctx context.Context, shard uint16) (matches bool) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for !b.syncShard(ctx, shard) {
		b.mu.Lock()
		failingSince := b.cacheLocked(shard).failingSince
		b.mu.Unlock()
		isLost := time.Since(failingSince) >= leaderWait && !b.o.ReachesQuorum(shard)
		if isLost || !timeutil.Sleep(ctx, leaderRetryInterval) {
			return false
		}
	}
	return true
}

// isOutOfService reports whether a shard that this process has loaded lacks a quorum, although the leader of another has
// been reached within maxAge. That can happen only in a cluster with more nodes than replicas.
func (b *Store) isOutOfService(shard uint16, maxAge time.Duration) bool {
	if b.o.ReachesQuorum(shard) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, other := range b.shards {
		if time.Since(other.matchedAt) < maxAge && other.failingSince.IsZero() {
			return b.cacheLocked(shard).current
		}
	}
	return false
}

// IsClockTrusted reports whether the time is reliable enough to delete entries by it.
func (b *Store) IsClockTrusted() bool { return b.o.Clock.IsTrusted() }

// markFailing records that a cache could not be compared with the leader's state.
func (b *Store) markFailing(s *shardCache) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.failingSince.IsZero() {
		s.failingSince = time.Now()
	}
}

// recordMatch records that the cache has every change that was committed before a time.
func (s *shardCache) recordMatch(at time.Time) {
	s.matchedAt = at
	s.failingSince = time.Time{}
}
