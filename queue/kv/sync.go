package kv

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/queue/state"
)

const (
	// pollInterval is how often this node compares its caches with the leaders' and retries its own writes.
	pollInterval        = 500 * time.Millisecond
	initialPollInterval = 100 * time.Millisecond // until all shards are loaded
	// attemptTimeout limits one RPC, and each retry of local writes.
	attemptTimeout = 3 * time.Second
)

// Run keeps the caches and the saved decisions up to date until ctx ends.
func (b *Store) Run(ctx context.Context) {
	var saver sync.WaitGroup
	defer saver.Wait()
	saver.Go(func() { b.runSaver(ctx) })
	var lastCleanup time.Time
	for ctx.Err() == nil {
		matching := b.refresh(ctx)
		b.retryLocalWrites(ctx, matching)
		if now := time.Now(); now.Sub(lastCleanup) >= cleanupInterval {
			lastCleanup = now
			b.cleanUp(ctx)
		}
		if !b.IsLoaded() {
			timeutil.Sleep(ctx, initialPollInterval)
			continue
		}
		timeutil.SleepOrWake(ctx, timeutil.UntilAlignedTick(pollInterval), b.reload)
	}
}

// refresh updates the caches that may differ from their leaders' state, and drops those of shards that no longer exist.
// It returns the shards whose caches match.
func (b *Store) refresh(ctx context.Context) (matching []uint16) {
	shards := b.o.Leaders.Shards()
	matches := make([]bool, len(shards))
	var queries sync.WaitGroup
	for i, shard := range shards {
		matches[i] = !b.o.Leaders.IsActiveLeader(shard) && b.matchesLeader(shard)
		if !matches[i] {
			queries.Go(func() { matches[i] = b.syncShard(ctx, shard) })
		}
	}
	queries.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	for shard, s := range b.shards {
		i, exists := slices.BinarySearch(shards, shard)
		if !exists && len(shards) > 0 {
			delete(b.shards, shard)
			b.mustRewrite = true
			b.signalChangeLocked()
		}
		if exists && matches[i] {
			matching = append(matching, shard)
		}
		if s.syncing.TryAcquire(1) { // a copy that is on its way needs the changes
			s.pruneRecent()
			s.syncing.Release(1)
		}
	}
	return matching
}

// syncShard updates a shard's cache, and reports whether it has matched the leader's state. It then has every change that
// was confirmed before the call.
func (b *Store) syncShard(ctx context.Context, shard uint16) (matches bool) {
	b.mu.Lock()
	s := b.cacheLocked(shard)
	b.mu.Unlock()
	if s.syncing.Acquire(ctx, 1) != nil {
		return false
	}
	defer s.syncing.Release(1)
	start := time.Now()
	settled := b.settledWrites(shard)
	_, isLeader := b.o.Leaders.Term(shard)
	mirrorsReplica := b.o.Replicas.HasReplica(shard) && b.loadReplica(s, shard, isLeader)
	if isLeader {
		matches = mirrorsReplica
	} else {
		matches = b.fetch(ctx, s, shard)
	}
	if matches {
		b.markCurrent(s, start, settled)
	} else {
		b.markFailing(s)
	}
	return matches
}

// settledWrites returns the settled local writes that a shard owns.
func (b *Store) settledWrites(shard uint16) (writes []*localWrite) {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, write := range b.localWrites {
		if owner, _ := ownerShard(shards, key); owner == shard && write.settled {
			writes = append(writes, write)
		}
	}
	return writes
}

// markCurrent records that a cache has matched the leader's state of a time, which supersedes the local writes that were
// settled before.
func (b *Store) markCurrent(s *shardCache, at time.Time, settled []*localWrite) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !s.current || len(settled) > 0 {
		b.signalChangeLocked()
	}
	s.current = true
	s.verified = true
	s.recordMatch(at)
	for _, write := range settled {
		if b.localWrites[write.Key] == write {
			b.dropLocalLocked(write.Key)
		}
	}
}

// loadReplica reads the local replica if the cache may lack its changes, and reports whether the two are equal. Only the
// leader's replica replaces a cache with a higher index, which then belongs to a log that was rolled back.
func (b *Store) loadReplica(s *shardCache, shard uint16, isLeader bool) (mirrorsReplica bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.mirrorsReplica() || (s.loaded && !isLeader) {
		return s.mirrorsReplica()
	}
	invalidations := s.invalidations
	b.mu.Unlock()
	entries, index, err := b.readReplica(shard)
	b.mu.Lock()
	if err != nil || s.invalidations != invalidations {
		return false
	}
	s.loaded = true
	s.foreign = index < s.index && !isLeader
	switch {
	case !s.foreign:
		b.installLocked(s, index, entries, anyKey)
	case !s.current: // the file has only the decisions
		maps.DeleteFunc(entries, func(key string, _ Change) bool { return isSaved(key) })
		b.installLocked(s, s.index, entries, nil)
	}
	return s.mirrorsReplica()
}

// readReplica returns all entries in the local replica of a shard, and its applied index.
func (b *Store) readReplica(shard uint16) (entries map[string]Change, index uint64, err error) {
	entries = map[string]Change{}
	err = b.o.Replicas.ViewApplied(shard, func(r state.Reader, applied uint64) {
		index = applied
		state.EachEntry(r, "", func(n state.Entry) bool {
			entries[n.Key] = Change{Entry: n}
			return true
		})
	})
	return entries, index, err
}

// fetch updates a cache from the shard's leader, and reports whether they match. Without the leader, it takes any later
// decisions that the other replicas' nodes know.
func (b *Store) fetch(ctx context.Context, s *shardCache, shard uint16) (matches bool) {
	for _, node := range b.o.Members.Holders(shard) {
		if !b.o.Members.Alive(node) {
			continue
		}
		b.mu.Lock()
		q := listRequest{Shard: shard, Checksum: s.checksum, Paged: true, Index: new(s.index)}
		b.mu.Unlock()
		response, err := b.requestEntries(ctx, node, q)
		if err != nil {
			continue
		}
		if b.installResponse(s, response) {
			return true
		}
		if !response.OnlyDecisions { // the cache was wrong before the changes, or has changed meanwhile
			response, err = b.requestEntries(ctx, node, listRequest{Shard: shard, Paged: true})
			return err == nil && b.installResponse(s, response)
		}
	}
	return false
}

// requestEntries returns a node's response with all its pages. Later pages may be newer than its index, which does no
// harm, because the changes after the index are applied again.
func (b *Store) requestEntries(ctx context.Context, node string, q listRequest) (listResponse, error) {
	call := func() (listResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return callListEntries.Call(ctx, b.o.Members.Call, node, q)
	}
	response, err := call()
	for err == nil && response.More {
		q.Checksum = 0
		q.After = response.Entries[len(response.Entries)-1].Key
		var next listResponse
		next, err = call()
		if err == nil && next.OnlyDecisions != response.OnlyDecisions {
			return listResponse{}, errNotSource
		}
		response.Entries = append(response.Entries, next.Entries...)
		response.More = next.More
	}
	return response, err
}

// installResponse updates a cache, and reports whether it is now at least as new as the leader's state was.
func (b *Store) installResponse(s *shardCache, response listResponse) (matches bool) {
	changes := decodeChanges(response.Entries)
	b.mu.Lock()
	defer b.mu.Unlock()
	s.foreign = true
	switch {
	case response.OnlyDecisions:
		if response.Index > s.index {
			b.installLocked(s, response.Index, changes, isSaved)
		}
		return false
	case response.Unchanged, response.Incremental:
		b.installLocked(s, response.Index, changes, nil)
		// A replica can apply a change before its leader does. The checksums are then compared next time.
		isAhead := s.current && len(s.changesAfter(response.Index)) > 0
		return s.checksum == response.Checksum || isAhead
	}
	b.installLocked(s, response.Index, changes, anyKey)
	return true
}
