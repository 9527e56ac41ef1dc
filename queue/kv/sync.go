package kv

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	callListEntries rpc.Method[listRequest, listResponse] = "queue.notes"
	// pollInterval is how often this node checks other shards and retries its own writes. cleanupInterval is how
	// often a leader looks for expired or misplaced entries.
	pollInterval        = 500 * time.Millisecond
	initialPollInterval = 100 * time.Millisecond // until all shards are loaded
	cleanupInterval     = 10 * time.Second
	// attemptTimeout limits one poll, and each retry of local writes.
	attemptTimeout = 3 * time.Second
	// maxCleanupBatch is how many entries of a shard are deleted or moved at a time.
	maxCleanupBatch = 200
	// pageBytes is the cost of the entries in one response, which must stay below the size limit of an RPC.
	pageBytes = 4 << 20
)

// listRequest asks for a shard's entries. Sum is the checksum of the caller's copy.
type listRequest struct {
	Shard    uint16 `json:"shard"`
	Checksum uint64 `json:"sum"`
	// Paged allows a partial response, and After is the last key of the previous one. Older versions have
	// neither, and their shards fit in one response.
	Paged bool   `json:"paged,omitempty"`
	After []byte `json:"after,omitempty"`
}

// listResponse has the shard's entries, unless the checksums match. More is set if it is a page and not the last.
type listResponse struct {
	Unchanged bool        `json:"same,omitempty"`
	Entries   []wireEntry `json:"notes,omitempty"`
	More      bool        `json:"more,omitempty"`
}

// wireEntry is an entry in a response. It uses bytes because JSON strings must be UTF-8. Times are milliseconds
// since 1970, or 0.
type wireEntry struct {
	Key    []byte `json:"key"`
	Value  []byte `json:"value"`
	By     []byte `json:"by,omitempty"`
	Reason []byte `json:"why,omitempty"`
	At     int64  `json:"at"`
	Until  int64  `json:"until,omitempty"`
}

// Handlers returns the RPC handlers, by method name.
func (b *Store) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callListEntries.Handle(handlers, b.serveList)
	return handlers
}

// serveList returns a shard's entries to another node, unless its copy is current.
func (b *Store) serveList(_ context.Context, q listRequest) (listResponse, error) {
	if b.o.Leaders.IsActiveLeader(q.Shard) && q.Checksum != 0 && q.Checksum == b.Checksum(q.Shard) {
		return listResponse{Unchanged: true}, nil
	}
	local, err := b.readReplica(q.Shard)
	if err != nil {
		return listResponse{}, err
	}
	if checksum(local) == q.Checksum {
		return listResponse{Unchanged: true}, nil
	}
	var response listResponse
	var size uint64
	for _, key := range slices.Sorted(maps.Keys(local)) {
		if key <= string(q.After) {
			continue
		}
		response.More = q.Paged && size >= pageBytes
		if response.More {
			break
		}
		entry := local[key]
		size += entry.Cost()
		c := wireEntry{Key: []byte(entry.Key), Value: []byte(entry.Value), By: []byte(entry.By), Reason: []byte(entry.Reason), At: entry.At.UnixMilli()}
		if !entry.Until.IsZero() {
			c.Until = entry.Until.UnixMilli()
		}
		response.Entries = append(response.Entries, c)
	}
	return response, nil
}

// readReplica returns all entries in the local replica of a shard.
func (b *Store) readReplica(shard uint16) (map[string]state.Entry, error) {
	local := map[string]state.Entry{}
	err := b.o.Replicas.View(shard, func(r state.Reader) {
		state.EachEntry(r, "", func(n state.Entry) bool {
			local[n.Key] = n
			return true
		})
	})
	return local, err
}

// Run keeps the board up to date until ctx ends.
func (b *Store) Run(ctx context.Context) {
	var lastCleanup time.Time
	for ctx.Err() == nil {
		b.refresh(ctx)
		b.retryLocalWrites(ctx)
		if now := time.Now(); now.Sub(lastCleanup) >= cleanupInterval {
			lastCleanup = now
			b.cleanUp(ctx)
		}
		if !b.IsLoaded() {
			timeutil.Sleep(ctx, initialPollInterval)
			continue
		}
		select {
		case <-ctx.Done():
		case <-b.reload:
		case <-time.After(timeutil.UntilAlignedTick(pollInterval)):
		}
	}
}

// refresh loads unread local replicas, fetches the remaining shards if they have changed, and drops shards that
// no longer exist.
func (b *Store) refresh(ctx context.Context) {
	shards := b.o.Leaders.Shards()
	exists := map[uint16]bool{}
	var queries sync.WaitGroup
	for _, shard := range shards {
		exists[shard] = true
		if !b.o.Replicas.HasReplica(shard) {
			if !b.matchesLeader(shard) {
				queries.Go(func() { b.fetch(ctx, shard) })
			}
			continue
		}
		isLeader := b.o.Leaders.IsActiveLeader(shard)
		b.mu.Lock()
		loaded := b.cacheLocked(shard).loaded
		current := b.cacheLocked(shard).current
		b.mu.Unlock()
		// Once loaded, Apply keeps the cache current. A second load could miss an event that has been applied
		// but not yet written.
		if !loaded {
			end := b.beginLoad(shard)
			all, err := b.readReplica(shard)
			loaded = err == nil
			if loaded {
				b.replaceEntries(shard, all)
			}
			end()
		}
		if isLeader {
			b.markCurrent(shard, loaded && b.o.Leaders.IsActiveLeader(shard))
		} else if !current { // this replica may be behind
			queries.Go(func() { b.fetch(ctx, shard) })
		}
	}
	queries.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dropRestoredLocked(shards)
	if len(shards) > 0 {
		maps.DeleteFunc(b.shards, func(shard uint16, _ *shardCache) bool { return !exists[shard] })
	}
}

// fetch loads a shard's entries from its leader. Without a local replica, it falls back to any other.
func (b *Store) fetch(ctx context.Context, shard uint16) {
	defer b.beginLoad(shard)()
	b.mu.Lock()
	cachedChecksum := b.cacheLocked(shard).checksum
	b.mu.Unlock()
	leader := b.o.Leaders.Leader(shard)
	start := b.o.Clock.Now()
	first, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	for _, node := range b.o.Members.Holders(shard) {
		if node != leader && b.o.Replicas.HasReplica(shard) {
			continue // it may be further behind than this node
		}
		a, err := callListEntries.Call(first, b.o.Members.Call, node, listRequest{Shard: shard, Checksum: cachedChecksum, Paged: true})
		for err == nil && a.More {
			err = b.fetchNextPage(ctx, node, shard, &a)
		}
		if err != nil {
			continue
		}
		if !a.Unchanged {
			b.replaceEntries(shard, decodeEntries(a.Entries))
		}
		if node == leader {
			b.dropConfirmedWrites(shard, start)
			b.markCurrent(shard, true)
		}
		return
	}
}

// fetchNextPage appends the next page of a shard's entries to a. If they change between pages, the checksums
// differ and the shard is fetched again.
func (b *Store) fetchNextPage(ctx context.Context, node string, shard uint16, response *listResponse) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	q := listRequest{Shard: shard, Paged: true, After: response.Entries[len(response.Entries)-1].Key}
	next, err := callListEntries.Call(ctx, b.o.Members.Call, node, q)
	response.Entries = append(response.Entries, next.Entries...)
	response.More = next.More
	return err
}

// markCurrent records, if current is true, that the cache has matched the leader's state.
func (b *Store) markCurrent(shard uint16, current bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	s.current = s.current || current
}

// dropConfirmedWrites drops local writes that were committed before the shard's leader was polled.
func (b *Store) dropConfirmedWrites(shard uint16, polledAt time.Time) {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, write := range b.localWrites {
		if owner, _ := ownerShard(shards, key); owner == shard && !write.committedAt.IsZero() && write.committedAt.Before(polledAt) {
			b.dropLocalLocked(key)
			b.signalChangeLocked()
		}
	}
}

// decodeEntries converts the entries of a response to a map by key.
func decodeEntries(list []wireEntry) map[string]state.Entry {
	all := map[string]state.Entry{}
	for _, c := range list {
		n := state.Entry{Key: string(c.Key), Value: string(c.Value), By: string(c.By), Reason: string(c.Reason), At: time.UnixMilli(c.At).UTC()}
		if c.Until != 0 {
			n.Until = time.UnixMilli(c.Until).UTC()
		}
		all[n.Key] = n
	}
	return all
}

// retryLocalWrites proposes uncommitted local writes again, and drops those that have expired or been
// superseded.
func (b *Store) retryLocalWrites(ctx context.Context) {
	now := b.o.Clock.Now()
	var waiting []*localWrite
	b.mu.Lock()
	for key, write := range b.localWrites {
		write.adjustToCorrectedClock(now)
		committed, known := b.newestCommittedLocked(key)
		if write.proposing {
			continue
		}
		switch {
		case write.IsExpired(now), known && committed.At.After(write.At), !write.committedAt.IsZero() && now.Sub(write.committedAt) > cleanupInterval:
			b.dropLocalLocked(key)
			b.signalChangeLocked()
		case write.committedAt.IsZero():
			write.proposing = true
			waiting = append(waiting, write)
		}
	}
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	for _, write := range waiting {
		_ = b.commitWrite(ctx, write) // retried in the next round
	}
}

// adjustToCorrectedClock moves the times of a write back if it was written by a clock that has since been
// corrected, so that it keeps its TTL.
func (w *localWrite) adjustToCorrectedClock(now time.Time) {
	ahead := w.At.Sub(now)
	if w.proposing || ahead <= time.Minute {
		return
	}
	for _, t := range []*time.Time{&w.At, &w.Until, &w.committedAt} {
		if !t.IsZero() {
			*t = t.Add(-ahead)
		}
	}
}

// cleanUp deletes expired entries from the shards that this node leads, and moves entries whose owner shard has
// changed.
func (b *Store) cleanUp(ctx context.Context) {
	now := b.o.Clock.Now()
	shards := b.o.Leaders.Shards()
	ctx, cancel := context.WithTimeout(ctx, cleanupInterval)
	defer cancel()
	for _, shard := range shards {
		if !b.o.Leaders.IsActiveLeader(shard) {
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
				misplaced = append(misplaced, n)
			}
		}
		b.mu.Unlock()
		if b.o.Clock.IsTrusted() {
			for _, n := range expired {
				b.proposeDelete(ctx, shard, &event.EntryDeleted{Key: n.Key, Until: n.Until})
			}
		}
		for _, n := range misplaced {
			b.moveToOwner(ctx, shard, n)
		}
	}
}

// moveToOwner moves an entry to its owner shard, unless a newer one exists.
func (b *Store) moveToOwner(ctx context.Context, shard uint16, n state.Entry) {
	b.mu.Lock()
	newest, _ := b.newestCommittedLocked(n.Key)
	b.mu.Unlock()
	moved := newest != n
	if !moved {
		moved = b.propose(ctx, &localWrite{Entry: n, isMove: true}) == nil
	}
	if moved {
		b.proposeDelete(ctx, shard, &event.EntryDeleted{Key: n.Key})
	}
}

// proposeDelete tries once to delete an entry. On failure, tidy finds it again.
func (b *Store) proposeDelete(ctx context.Context, shard uint16, e *event.EntryDeleted) {
	g := event.Group{ID: b.o.NewID(shard), Events: []event.Event{e}}
	if b.o.CheckFormatVersion(g) == nil {
		b.o.Shards.Propose(ctx, shard, g)
	}
}
