package kv

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Options configures a Store. Every field but Reported is required, and the functions must be safe for
// concurrent use.
type Options struct {
	Members  rpc.Members
	Leaders  rpc.Leaders
	Replicas Replicas
	// Shards commits entries, and Draw generates an ID for a shard.
	Shards batch.Shards
	Draw   func(shard uint16) mail.MessageID
	// Known fails if the format version does not allow a group's events.
	Known func(event.Group) error
	// Clock supplies the time. Expired entries are deleted only while it is trusted.
	Clock *clock.Watch
	// Reported returns the latest Checksum of a shard's leader, or 0 if it is unknown. Without one, the leader
	// is polled.
	Reported func(shard uint16) uint64
}

// Replicas gives access to this node's replicas. It must be safe for concurrent use.
type Replicas interface {
	// Here reports whether this node has a replica of the shard.
	Here(shard uint16) bool
	// View calls f with a snapshot of the local replica, or fails if there is none.
	View(shard uint16, f func(state.Reader)) error
}

// Store is this node's view of all shared entries. It is safe for concurrent use, and only Put, Remove and Run
// block.
type Store struct {
	o      Options
	reload chan struct{} // signaled when a shard must be reloaded

	mu sync.Mutex // not held while o's functions are called
	// shards caches the committed entries. own holds local writes that have not been seen applied, and takes
	// precedence.
	shards  map[uint16]*shardCache
	own     map[string]*localWrite
	pending map[state.EntryAccount]int // the number of writes in own
	changed chan struct{}              // closed by each change
	// restored holds the entries from Restore that are still in effect.
	restored map[string]state.Entry
}

// shardCache holds the entries of one shard.
type shardCache struct {
	// entries are as the shard stores them. timeline, which is one of them, converts their times.
	entries  map[string]state.Entry
	timeline state.Timeline
	sum      uint64 // always checksum(entries)
	// keys and usage index the entries by account.
	keys  map[state.EntryAccount]map[string]struct{}
	usage state.EntryUsage
	// loaded is set once all entries have been loaded. loading counts the loads in progress, and touched lists
	// the keys applied meanwhile, which may be newer than the load.
	loaded  bool
	loading int
	touched map[string]bool
	// current is set once the cache has matched the leader's state.
	current bool
}

// localWrite is a write or deletion made on this node.
type localWrite struct {
	state.Entry
	deletes bool
	// moves is set if the entry only changes its shard.
	moves bool
	// proposing is set while it is being proposed, and committedAt is when it was committed. It stays until this node
	// sees it applied.
	proposing   bool
	committedAt time.Time
}

// New returns an empty Store.
func New(o Options) *Store {
	return &Store{
		o: o, reload: make(chan struct{}, 1), shards: map[uint16]*shardCache{}, own: map[string]*localWrite{},
		pending: map[state.EntryAccount]int{}, changed: make(chan struct{}),
	}
}

// List returns the unexpired entries with the key prefix, sorted by key.
func (b *Store) List(prefix string) []state.Entry {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]state.Entry{}
	for key, n := range b.restored {
		if strings.HasPrefix(key, prefix) {
			found[key] = n
		}
	}
	for _, s := range b.shards {
		s.each(prefix, func(n state.Entry) {
			n = s.timeline.Note(n)
			if found[n.Key].Key == "" || n.At.After(found[n.Key].At) {
				found[n.Key] = n
			}
		})
	}
	for key, o := range b.own {
		if strings.HasPrefix(key, prefix) {
			found[key] = o.Entry
		}
	}
	maps.DeleteFunc(found, func(key string, n state.Entry) bool {
		return n.Expired(now) || (b.own[key] != nil && b.own[key].deletes)
	})
	return slices.SortedFunc(maps.Values(found), func(a, b state.Entry) int { return cmp.Compare(a.Key, b.Key) })
}

// Get returns the entry with the key, unless it has expired.
func (b *Store) Get(key string) (state.Entry, bool) {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	n, ok := b.newestCommittedLocked(key)
	if saved, exists := b.restored[key]; exists && (!ok || saved.At.After(n.At)) {
		n = saved
		ok = true
	}
	if o := b.own[key]; o != nil {
		n = o.Entry
		ok = !o.deletes
	}
	return n, ok && !n.Expired(now)
}

// newestCommittedLocked returns the newest committed entry with the key. There can briefly be two when the
// owner shard changes.
func (b *Store) newestCommittedLocked(key string) (newest state.Entry, ok bool) {
	for _, s := range b.shards {
		n, exists := s.entries[key]
		n = s.timeline.Note(n)
		if exists && (!ok || n.At.After(newest.At)) {
			newest = n
			ok = true
		}
	}
	return newest, ok
}

// Changed returns a channel that is closed at the next change. Expiry does not count.
func (b *Store) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// signalChangeLocked closes and replaces the channel that Changed returns.
func (b *Store) signalChangeLocked() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// Loaded reports whether this node has loaded all entries that were committed when it started.
func (b *Store) Loaded() bool {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range shards {
		if s := b.shards[id]; s == nil || !s.current {
			return false
		}
	}
	return len(shards) > 0
}

// Apply updates the cache with an event applied to a local replica. It must be called in log order, and ignores
// unrelated events.
func (b *Store) Apply(shard uint16, at time.Time, e event.Event) {
	var n state.Entry
	ends := false
	switch e := e.(type) {
	case *event.EntrySet:
		n = state.Entry{Key: e.Key, Value: e.Value, At: e.WrittenAt(at), Until: e.Until, By: e.By, Why: e.Why}
	case *event.EntryDeleted:
		n = state.Entry{Key: e.Key}
		ends = true
	default:
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	if !s.loaded || s.loading > 0 {
		s.touched[n.Key] = true
	}
	if ends {
		s.remove(n.Key)
	} else {
		s.set(n)
	}
	s.timeline = timelineIn(s.entries, shard)
	if o := b.own[n.Key]; o != nil && o.isConfirmedBy(&n, ends) {
		b.dropLocalLocked(n.Key)
	}
	b.signalChangeLocked()
}

// timelineIn returns the timeline among a shard's notes.
func timelineIn(entries map[string]state.Entry, shard uint16) state.Timeline {
	return state.ParseTimeline(entries[state.TimelineKey(shard)].Value)
}

// isConfirmedBy reports whether an applied write or deletion matches this local one.
func (w *localWrite) isConfirmedBy(n *state.Entry, ends bool) bool {
	return w.deletes == ends && w.Value == n.Value && (ends || w.Until.Equal(n.Until))
}

// cacheLocked returns the shard's cache, creating it if necessary.
func (b *Store) cacheLocked(shard uint16) *shardCache {
	s := b.shards[shard]
	if s == nil {
		s = &shardCache{
			entries: map[string]state.Entry{}, sum: checksum(nil), touched: map[string]bool{},
			keys: map[state.EntryAccount]map[string]struct{}{}, usage: state.EntryUsage{},
		}
		b.shards[shard] = s
	}
	return s
}

// Invalidate schedules a reload of a shard's entries, after a snapshot restore or a change of replicas.
func (b *Store) Invalidate(shard uint16) {
	b.mu.Lock()
	if s := b.shards[shard]; s != nil {
		s.loaded = false
		s.touched = map[string]bool{}
	}
	b.mu.Unlock()
	select {
	case b.reload <- struct{}{}:
	default:
	}
}

// beginLoad tracks the keys that are applied until end is called, because a concurrent load may return older
// values.
func (b *Store) beginLoad(shard uint16) (end func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	s.loading++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		s.loading--
		s.clearTouchedLocked()
	}
}

// clearTouchedLocked clears the tracked keys if no load needs them.
func (s *shardCache) clearTouchedLocked() {
	if s.loaded && s.loading == 0 {
		clear(s.touched)
	}
}

// replaceEntries replaces a shard's cache with loaded entries, keeping those applied during the load.
func (b *Store) replaceEntries(shard uint16, read map[string]state.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	for key := range s.touched {
		delete(read, key)
		if n, ok := s.entries[key]; ok {
			read[key] = n
		}
	}
	same := maps.Equal(s.entries, read)
	for key := range s.entries {
		if _, ok := read[key]; !ok {
			s.remove(key)
		}
	}
	for key, n := range read {
		if s.entries[key] != n {
			s.set(n)
		}
	}
	s.timeline = timelineIn(read, shard)
	s.loaded = true
	s.clearTouchedLocked()
	if !same {
		b.signalChangeLocked()
	}
}

// ownerShard returns the shard that stores a key. It uses rendezvous hashing, so few keys move when shards
// change.
func ownerShard(shards []uint16, key string) (shard uint16, ok bool) {
	var highest uint64
	for _, id := range shards {
		h := fnv.New64a()
		_, _ = h.Write([]byte{byte(id >> 8), byte(id)})
		_, _ = h.Write([]byte(key))
		if sum := mix(h.Sum64()); !ok || sum > highest {
			shard = id
			highest = sum
			ok = true
		}
	}
	return shard, ok
}

// mix spreads what FNV leaves in the lower bits (the finalizer of MurmurHash3).
func mix(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
