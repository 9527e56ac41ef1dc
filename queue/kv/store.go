package kv

import (
	"cmp"
	"context"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/state"
)

// Options configures a Store. Every field but FS and File is required, and the functions must be safe for concurrent
// use.
type Options struct {
	Members  rpc.Members
	Leaders  rpc.Leaders
	Replicas Replicas
	// Shards commits entries, and NewID generates an ID for a shard.
	Shards batch.Shards
	NewID  func(shard uint16) mail.MessageID
	// ReachesQuorum reports whether most replicas of a shard respond.
	ReachesQuorum func(shard uint16) bool
	// RefreshShards updates Leaders.Shards from the control group's leader, if it responds.
	RefreshShards func(ctx context.Context)
	// FormatVersion returns the cluster's format version.
	FormatVersion func() int
	// Clock supplies the time. Expired entries are deleted only while it is trusted.
	Clock *clock.Monitor
	// LeaderChecksum returns the latest Checksum of a shard's leader, or 0 if it is unknown. The leader is then polled.
	LeaderChecksum func(shard uint16) uint64
	// File is the path of the saved decisions in FS. If it is "", none are saved.
	FS   vfs.FS
	File string
	Log  *slog.Logger
}

// Replicas gives access to this node's replicas. It must be safe for concurrent use.
type Replicas interface {
	// HasReplica reports whether this node has a replica of the shard.
	HasReplica(shard uint16) bool
	// ViewApplied calls f with a snapshot of the local replica and its applied index, or fails if there is none.
	ViewApplied(shard uint16, f func(r state.Reader, index uint64)) error
}

// Store is this node's view of all shared entries. It is safe for concurrent use, and only the methods that take a
// context block.
type Store struct {
	o       Options
	file    *decisionFile // owned by runSaver
	reload  chan struct{} // signaled when a shard must be reloaded
	saveNow chan struct{} // signaled when a caller waits for nextSave

	mu sync.Mutex // not held while o's functions are called
	// shards caches the committed entries. localWrites holds the writes that have not been seen applied, and takes
	// precedence.
	shards           map[uint16]*shardCache
	localWrites      map[string]*localWrite
	pendingByAccount map[state.EntryAccount]int // the number of localWrites
	changed          chan struct{}              // closed by each change
	operatorChanged  chan struct{}              // see OperatorChanged

	// savedWrites holds the local writes that the file has. mustRewrite is set if changes cannot make the file current.
	savedWrites map[string]Change
	mustRewrite bool
	// nextSave is closed after the next attempt to save. saveFailing is set if the last one has failed.
	nextSave    chan struct{}
	saveFailing bool
}

// localWrite is a write or deletion made on this node.
type localWrite struct {
	Change
	// proposing is set while it is being proposed. settled is set if it is committed, or was made by an earlier
	// process. It then stays until this node has seen it applied or has reached the shard's leader.
	proposing, settled bool
}

// New returns a Store with the decisions that an earlier process has saved.
func New(o Options) *Store {
	b := &Store{
		o: o, reload: make(chan struct{}, 1), saveNow: make(chan struct{}, 1), shards: map[uint16]*shardCache{}, localWrites: map[string]*localWrite{},
		pendingByAccount: map[state.EntryAccount]int{}, changed: make(chan struct{}), operatorChanged: make(chan struct{}), nextSave: make(chan struct{}),
	}
	if o.File != "" {
		b.file = &decisionFile{fs: o.FS, path: o.File}
	}
	b.loadSaved()
	return b
}

// List returns the unexpired entries with the key prefix, sorted by key. Local writes take precedence over committed
// entries.
func (b *Store) List(prefix string) []state.Entry {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]state.Entry{}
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

// HasAtLeast reports whether List would return count or more entries for the prefix of an application's account. It
// lists them only if the account is that large.
func (b *Store) HasAtLeast(prefix string, count int) bool {
	b.mu.Lock()
	cached := len(b.localWrites)
	for _, s := range b.shards {
		cached += len(s.keys[state.AccountOf(prefix)])
	}
	b.mu.Unlock()
	return cached >= count && len(b.List(prefix)) >= count
}

// Get returns the entry with the key, unless it has expired. A local write takes precedence.
func (b *Store) Get(key string) (state.Entry, bool) {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	entry, ok := b.newestCommittedLocked(key)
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

// Changed returns a channel that is closed at the next change, also of IsLoaded. Expiry does not count.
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

// OperatorChanged returns a channel that is closed when a suspension or routing override may have changed, which is rare.
func (b *Store) OperatorChanged() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.operatorChanged
}

// signalOperatorChangeLocked closes and replaces the channel that OperatorChanged returns.
func (b *Store) signalOperatorChangeLocked() {
	close(b.operatorChanged)
	b.operatorChanged = make(chan struct{})
}

// IsLoaded reports whether this node has loaded all entries that were committed when it started.
func (b *Store) IsLoaded() bool {
	return b.allShards(func(s *shardCache) bool { return s.current })
}

// allShards reports whether the cluster's shards are known, and the cache of each meets a condition.
func (b *Store) allShards(condition func(*shardCache) bool) bool {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range shards {
		if s := b.shards[id]; s == nil || !condition(s) {
			return false
		}
	}
	return len(shards) > 0
}

// isConfirmedBy reports whether an applied change matches this local one.
func (w *localWrite) isConfirmedBy(c Change) bool {
	return w.isDeletion == c.isDeletion && w.Value == c.Value && (c.isDeletion || w.Until.Equal(c.Until))
}

// cacheLocked returns the shard's cache, creating it if necessary.
func (b *Store) cacheLocked(shard uint16) *shardCache {
	s := b.shards[shard]
	if s == nil {
		s = newShardCache(shard)
		b.shards[shard] = s
	}
	return s
}

// wake signals a channel with a capacity of one, unless it is signaled already.
func wake(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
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
