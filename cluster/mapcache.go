package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/system/encryption"
)

// mapSnapshot is an immutable cluster map with precomputed lookups.
type mapSnapshot struct {
	control.Map
	// IDs lists the shards in ascending order.
	IDs []control.ShardID
	// Lead names the preferred leader of each shard.
	Lead map[control.ShardID]string
	// neededKeys lists the encryption keys that every full node must have.
	neededKeys []encryption.KeyID
	// received is when this node got the map.
	received time.Time
}

// mapCache holds the newest cluster map that this node has seen. It is safe for concurrent use.
type mapCache struct {
	current atomic.Pointer[mapSnapshot]
	ring    func() *encryption.Ring // decrypts the hashes and labels of items
	updated chan struct{}           // holds a value after the map has changed
	// membershipChanged is set once the cache has held a map whose members are not the initial ones.
	membershipChanged atomic.Bool

	mu      sync.Mutex    // held while the map is replaced; guards changed
	changed chan struct{} // closed by the next change
}

// newMapCache returns a cache that holds m.
func newMapCache(m control.Map, ring func() *encryption.Ring) *mapCache {
	a := &mapCache{ring: ring, updated: make(chan struct{}, 1), changed: make(chan struct{})}
	a.set(m)
	return a
}

// Current returns the newest cluster map.
func (mc *mapCache) Current() *mapSnapshot { return mc.current.Load() }

// MembershipChanged reports whether the cache has ever held a map whose members are not the initial ones.
func (mc *mapCache) MembershipChanged() bool { return mc.membershipChanged.Load() }

// Updates returns a channel that delivers one value if the map has changed since the previous receive. It
// supports only one receiver.
func (mc *mapCache) Updates() <-chan struct{} { return mc.updated }

// Changed returns a channel that is closed at the next change of the map.
func (mc *mapCache) Changed() <-chan struct{} {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.changed
}

// Begin installs an initial map of version 0, unless the cache already has a map.
func (mc *mapCache) Begin(m control.Map) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if now := mc.Current(); now.Version == 0 && len(now.Members) == 0 {
		mc.set(m)
	}
}

// Offer installs m if it is newer than the cached map.
func (mc *mapCache) Offer(m control.Map) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if m.Version > mc.Current().Version {
		mc.set(m)
	}
}

// Reveal completes the unreadable items of the cached map from the given ones.
func (mc *mapCache) Reveal(items []Item) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	m := mc.Current().Map
	m.Items = withMetadata(m.Items, items)
	mc.set(m)
}

// set installs m and notifies all listeners.
func (mc *mapCache) set(m control.Map) {
	if before := mc.Current(); before != nil {
		m.Items = withMetadata(m.Items, before.Items)
	}
	m = m.Reveal(mc.ring())
	c := &mapSnapshot{Map: m, Lead: m.PreferredLeaders(), neededKeys: m.NeededKeys(), received: time.Now()}
	for _, s := range m.Shards {
		c.IDs = append(c.IDs, s.ID)
	}
	if len(m.Members) != len(m.Control.Founders) || slices.ContainsFunc(m.Control.Founders, func(id string) bool { return !m.Current(id) }) {
		mc.membershipChanged.Store(true)
	}
	mc.current.Store(c)
	close(mc.changed)
	mc.changed = make(chan struct{})
	select {
	case mc.updated <- struct{}{}:
	default:
	}
}
