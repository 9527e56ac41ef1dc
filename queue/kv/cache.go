package kv

import (
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// recentRetention is how long an applied change is retained at least.
const recentRetention = 10 * time.Second

// Change is the write or the deletion of an entry.
type Change struct {
	state.Entry
	isDeletion bool
}

// isOperators reports whether the change concerns a suspension or routing override.
func (c Change) isOperators() bool { return state.AccountOf(c.Key).Class == state.ClassOperator }

// appliedChange is a change that the local replica has applied with the log entry at index.
type appliedChange struct {
	Change
	index     uint64
	appliedAt time.Time
}

// shardCache holds the entries of one shard, as of a position in its log (PROTOCOL 72). Store.mu guards all fields but
// syncing.
type shardCache struct {
	// syncing is held while the cache is loaded or fetched, so that copies are installed in order.
	syncing *semaphore.Weighted

	// entries are as the shard stores them. timeline, which is the one with timelineKey, converts their times.
	entries     map[string]state.Entry
	timelineKey string
	timeline    state.Timeline
	checksum    uint64 // emptyChecksum plus hashEntry of each entry
	// keys and usage index the entries by account.
	keys  map[state.EntryAccount]map[string]struct{}
	usage state.EntryUsage

	// index is the log entry up to which the cache has every decision.
	index uint64
	// recent lists the latest changes of the local replica in log order. They complete a copy that was made before
	// them. Those after recentAfter are all that have changed the cache since.
	recent      []appliedChange
	recentAfter uint64

	// loaded is set while the cache is at least as new as the local replica, so that Apply keeps it complete.
	// invalidations counts how often the replica has been replaced.
	loaded        bool
	invalidations uint64
	// foreign is set if the last copy came from the file or another node.
	foreign bool
	// current is set once the cache has matched the leader's state, and verified also if that was in an earlier process.
	current, verified bool
	// matchedAt is when the cache was last known to match the leader's state. failingSince is when the first attempt to
	// match it failed after that, or zero.
	matchedAt, failingSince time.Time
	// saved is set if the file has a verified copy. unsaved lists the decisions that have changed since it was written.
	saved   bool
	unsaved map[string]struct{}
}

// newShardCache returns an empty cache.
func newShardCache(shard uint16) *shardCache {
	return &shardCache{
		syncing: semaphore.NewWeighted(1), entries: map[string]state.Entry{}, timelineKey: state.TimelineKey(shard), checksum: emptyChecksum,
		keys: map[state.EntryAccount]map[string]struct{}{}, usage: state.EntryUsage{}, unsaved: map[string]struct{}{},
	}
}

// AppendChange appends the change that an applied event has made, if it concerns an entry.
func AppendChange(changes []Change, at time.Time, e event.Event) []Change {
	switch e := e.(type) {
	case *event.EntrySet:
		return append(changes, Change{Key: e.Key, Value: e.Value, At: e.WrittenAt(at), Until: e.Until, By: e.By, Reason: e.Reason})
	case *event.EntryDeleted:
		return append(changes, Change{Key: e.Key, At: at, isDeletion: true})
	case *event.EntriesFenced: // no entry has the empty key, so this only advances the index
		return append(changes, Change{At: at, isDeletion: true})
	}
	return changes
}

// Apply updates the cache with all changes of a log entry that a local replica has applied. It must be called in log
// order. A replica that is catching up does not take the cache back to an earlier state.
func (b *Store) Apply(shard uint16, index uint64, changes []Change) {
	if len(changes) == 0 {
		return
	}
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	for _, c := range changes {
		s.recent = append(s.recent, appliedChange{Change: c, index: index, appliedAt: now})
	}
	if index <= s.index {
		return
	}
	for _, c := range changes {
		s.apply(c)
		// Until the cache is current, an equal but earlier change may be one that is applied again.
		w := b.localWrites[c.Key]
		if w != nil && w.isConfirmedBy(c) && (s.current || c.At.UnixMilli() >= w.At.UnixMilli()) {
			b.dropLocalLocked(c.Key)
		}
	}
	if s.loaded {
		s.index = index
	}
	b.signalChangeLocked()
	if slices.ContainsFunc(changes, Change.isOperators) {
		b.signalOperatorChangeLocked()
	}
}

// Invalidate schedules a reload of a shard's entries, after a snapshot restore or a change of replicas.
func (b *Store) Invalidate(shard uint16) {
	b.mu.Lock()
	if s := b.shards[shard]; s != nil {
		s.loaded = false
		s.invalidations++
		s.recent = nil
		s.recentAfter = s.index
	}
	b.mu.Unlock()
	wake(b.reload)
}

// installLocked applies a copy of a shard that was made at a log index, and then the later changes of the local replica.
// It removes the entries that are in scope and that the copy lacks.
func (b *Store) installLocked(s *shardCache, index uint64, copied map[string]Change, scope func(key string) bool) {
	before := s.checksum
	s.replace(copied, scope)
	s.index = index
	s.recentAfter = index
	for _, c := range s.changesAfter(index) {
		s.apply(c.Change)
		if s.loaded {
			s.index = c.index
		}
	}
	if s.checksum != before {
		b.signalChangeLocked()
		b.signalOperatorChangeLocked()
	}
}

// anyKey is the scope of a complete copy.
func anyKey(string) bool { return true }

// replace applies changes, and removes the other entries that are in scope. A nil scope has no entries.
func (s *shardCache) replace(changes map[string]Change, scope func(key string) bool) {
	if scope != nil {
		for key := range s.entries {
			if _, ok := changes[key]; !ok && scope(key) {
				s.apply(Change{Key: key, isDeletion: true})
			}
		}
	}
	for _, c := range changes {
		s.apply(c)
	}
}

// apply makes one change.
func (s *shardCache) apply(c Change) {
	old, exists := s.entries[c.Key]
	switch {
	case c.isDeletion && exists:
		s.remove(c.Key)
	case !c.isDeletion && old != c.Entry:
		s.set(c.Entry)
	default:
		return
	}
	if c.Key == s.timelineKey {
		s.timeline = state.ParseTimeline(c.Value)
	}
	if isSaved(c.Key) {
		s.unsaved[c.Key] = struct{}{}
	}
}

// changeOf returns the change that gives a key the state that it has in the cache.
func (s *shardCache) changeOf(key string) Change {
	entry, exists := s.entries[key]
	entry.Key = key
	return Change{Entry: entry, isDeletion: !exists}
}

// changesAfter returns the recent changes of the log entries after index.
func (s *shardCache) changesAfter(index uint64) []appliedChange {
	first := len(s.recent)
	for first > 0 && s.recent[first-1].index > index {
		first--
	}
	return s.recent[first:]
}

// pruneRecent drops the changes that are older than recentRetention.
func (s *shardCache) pruneRecent() {
	count := 0
	for count < len(s.recent) && time.Since(s.recent[count].appliedAt) > recentRetention {
		s.recentAfter = max(s.recentAfter, s.recent[count].index)
		count++
	}
	if count > 0 {
		s.recent = slices.Clone(s.recent[count:])
	}
}

// mirrorsReplica reports whether the cache equals the local replica.
func (s *shardCache) mirrorsReplica() bool { return s.loaded && !s.foreign }

// set stores an entry in the cache, replacing any other with the same key.
func (s *shardCache) set(n state.Entry) {
	s.remove(n.Key)
	account := state.AccountOf(n.Key)
	if s.keys[account] == nil {
		s.keys[account] = map[string]struct{}{}
	}
	s.entries[n.Key] = n
	s.keys[account][n.Key] = struct{}{}
	s.checksum += hashEntry(n)
	s.usage.Charge(account, 0, n.Cost())
}

// remove deletes the entry with the key from the cache, if there is one.
func (s *shardCache) remove(key string) {
	old, ok := s.entries[key]
	if !ok {
		return
	}
	account := state.AccountOf(key)
	delete(s.entries, key)
	delete(s.keys[account], key)
	s.checksum -= hashEntry(old)
	s.usage.Charge(account, old.Cost(), 0)
}

// each calls f for each cached entry with the key prefix. It reads only the accounts that the prefix allows, so
// one application's entries do not slow down the readers of others.
func (s *shardCache) each(prefix string, f func(state.Entry)) {
	wanted := state.AccountOf(prefix)
	segments := strings.Count(prefix, "/")
	for account, keys := range s.keys {
		// A key's first segment determines the class, and its second the application.
		if (segments > 0 && account.Class != wanted.Class) || (segments > 1 && account != wanted) {
			continue
		}
		for key := range keys {
			if strings.HasPrefix(key, prefix) {
				f(s.entries[key])
			}
		}
	}
}
