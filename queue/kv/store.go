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

// Options configures a Store. Every field but LeaderChecksum is required, and the functions must be safe for
// concurrent use.
type Options struct {
	Members  rpc.Members
	Leaders  rpc.Leaders
	Replicas Replicas
	// Shards commits entries, and NewID generates an ID for a shard.
	Shards batch.Shards
	NewID  func(shard uint16) mail.MessageID
	// CheckFormatVersion fails if the format version does not allow a group's events.
	CheckFormatVersion func(event.Group) error
	// Clock supplies the time. Expired entries are deleted only while it is trusted.
	Clock *clock.Monitor
	// LeaderChecksum returns the latest Checksum of a shard's leader, or 0 if it is unknown. Without one, the leader
	// is polled.
	LeaderChecksum func(shard uint16) uint64
}

// Replicas gives access to this node's replicas. It must be safe for concurrent use.
type Replicas interface {
	// HasReplica reports whether this node has a replica of the shard.
	HasReplica(shard uint16) bool
	// View calls f with a snapshot of the local replica, or fails if there is none.
	View(shard uint16, f func(state.Reader)) error
}

// Store is this node's view of all shared entries. It is safe for concurrent use, and only Set, Delete and Run
// block.
type Store struct {
	o      Options
	reload chan struct{} // signaled when a shard must be reloaded

	mu sync.Mutex // not held while o's functions are called
	// shards caches the committed entries. own holds local writes that have not been seen applied, and takes
	// precedence.
	shards           map[uint16]*shardCache
	localWrites      map[string]*localWrite
	pendingByAccount map[state.EntryAccount]int // the number of writes in own
	changed          chan struct{}              // closed by each change
	// restored holds the entries from Restore that are still in effect.
	restored map[string]state.Entry
}

// shardCache holds the entries of one shard.
type shardCache struct {
	// entries are as the shard stores them. timeline, which is one of them, converts their times.
	entries  map[string]state.Entry
	timeline state.Timeline
	checksum uint64 // always checksum(entries)
	// keys and usage index the entries by account.
	keys  map[state.EntryAccount]map[string]struct{}
	usage state.EntryUsage
	// loaded is set once all entries have been loaded. loading counts the loads in progress, and touched lists
	// the keys applied meanwhile, which may be newer than the load.
	loaded            bool
	activeLoads       int
	appliedDuringLoad map[string]bool
	// current is set once the cache has matched the leader's state.
	current bool
}

// localWrite is a write or deletion made on this node.
type localWrite struct {
	state.Entry
	isDeletion bool
	// isMove is set if the entry only changes its shard.
	isMove bool
	// proposing is set while it is being proposed, and committedAt is when it was committed. It stays until this node
	// sees it applied.
	proposing   bool
	committedAt time.Time
}

// New returns an empty Store.
func New(o Options) *Store {
	return &Store{
		o: o, reload: make(chan struct{}, 1), shards: map[uint16]*shardCache{}, localWrites: map[string]*localWrite{},
		pendingByAccount: map[state.EntryAccount]int{}, changed: make(chan struct{}),
	}
}

// List returns the unexpired entries with the key prefix, sorted by key. Local writes take precedence over committed
// entries.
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
			n = s.timeline.ConvertEntry(n)
			if found[n.Key].Key == "" || n.At.After(found[n.Key].At) {
				found[n.Key] = n
			}
		})
	}
	for key, o := range b.localWrites {
		if strings.HasPrefix(key, prefix) {
			found[key] = o.Entry
		}
	}
	maps.DeleteFunc(found, func(key string, n state.Entry) bool {
		return n.IsExpired(now) || (b.localWrites[key] != nil && b.localWrites[key].isDeletion)
	})
	return slices.SortedFunc(maps.Values(found), func(a, b state.Entry) int { return cmp.Compare(a.Key, b.Key) })
}

// Get returns the entry with the key, unless it has expired. A local write takes precedence; otherwise it is the newer
// of the committed and the restored entry.
func (b *Store) Get(key string) (state.Entry, bool) {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	entry, ok := b.newestCommittedLocked(key)
	if saved, exists := b.restored[key]; exists && (!ok || saved.At.After(entry.At)) {
		entry = saved
		ok = true
	}
	if write := b.localWrites[key]; write != nil {
		entry = write.Entry
		ok = !write.isDeletion
	}
	return entry, ok && !entry.IsExpired(now)
}

// newestCommittedLocked returns the newest committed entry with the key. There can briefly be two when the
// owner shard changes.
func (b *Store) newestCommittedLocked(key string) (newest state.Entry, ok bool) {
	for _, s := range b.shards {
		n, exists := s.entries[key]
		n = s.timeline.ConvertEntry(n)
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

// IsLoaded reports whether this node has loaded all entries that were committed when it started.
func (b *Store) IsLoaded() bool {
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
	isDeletion := false
	switch e := e.(type) {
	case *event.EntrySet:
		n = state.Entry{Key: e.Key, Value: e.Value, At: e.WrittenAt(at), Until: e.Until, By: e.By, Reason: e.Reason}
	case *event.EntryDeleted:
		n = state.Entry{Key: e.Key}
		isDeletion = true
	default:
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	if !s.loaded || s.activeLoads > 0 {
		s.appliedDuringLoad[n.Key] = true
	}
	if isDeletion {
		s.remove(n.Key)
	} else {
		s.set(n)
	}
	s.timeline = timelineIn(s.entries, shard)
	if o := b.localWrites[n.Key]; o != nil && o.isConfirmedBy(&n, isDeletion) {
		b.dropLocalLocked(n.Key)
	}
	b.signalChangeLocked()
}

// timelineIn returns the timeline among a shard's entries.
func timelineIn(entries map[string]state.Entry, shard uint16) state.Timeline {
	return state.ParseTimeline(entries[state.TimelineKey(shard)].Value)
}

// isConfirmedBy reports whether an applied write or deletion matches this local one.
func (w *localWrite) isConfirmedBy(n *state.Entry, isDeletion bool) bool {
	return w.isDeletion == isDeletion && w.Value == n.Value && (isDeletion || w.Until.Equal(n.Until))
}

// cacheLocked returns the shard's cache, creating it if necessary.
func (b *Store) cacheLocked(shard uint16) *shardCache {
	s := b.shards[shard]
	if s == nil {
		s = &shardCache{
			entries: map[string]state.Entry{}, checksum: checksum(nil), appliedDuringLoad: map[string]bool{},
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
		s.appliedDuringLoad = map[string]bool{}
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
	s.activeLoads++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		s.activeLoads--
		s.clearTouchedLocked()
	}
}

// clearTouchedLocked clears the tracked keys if no load needs them.
func (s *shardCache) clearTouchedLocked() {
	if s.loaded && s.activeLoads == 0 {
		clear(s.appliedDuringLoad)
	}
}

// replaceEntries replaces a shard's cache with loaded entries, keeping those applied during the load.
func (b *Store) replaceEntries(shard uint16, loaded map[string]state.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	for key := range s.appliedDuringLoad {
		delete(loaded, key)
		if n, ok := s.entries[key]; ok {
			loaded[key] = n
		}
	}
	same := maps.Equal(s.entries, loaded)
	for key := range s.entries {
		if _, ok := loaded[key]; !ok {
			s.remove(key)
		}
	}
	for key, n := range loaded {
		if s.entries[key] != n {
			s.set(n)
		}
	}
	s.timeline = timelineIn(loaded, shard)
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
		if sum := mixBits(h.Sum64()); !ok || sum > highest {
			shard = id
			highest = sum
			ok = true
		}
	}
	return shard, ok
}

// mixBits spreads what FNV leaves in the lower bits (the finalizer of MurmurHash3).
func mixBits(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
