package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
)

// chart is a map and what is often asked of it. Nobody changes one.
type chart struct {
	control.Map
	// IDs are the shards, ascending.
	IDs []control.ShardID
	// Lead is which member should lead each shard.
	Lead map[control.ShardID]string
	// received is when this node got the map.
	received time.Time
}

// atlas has the newest map. Its methods are safe for concurrent use.
type atlas struct {
	now  atomic.Pointer[chart]
	news chan struct{} // holds one when the map has changed

	mu     sync.Mutex    // held while the map changes; guards turned
	turned chan struct{} // closed by the next change
}

// newAtlas makes an atlas that begins with the map.
func newAtlas(m control.Map) *atlas {
	a := &atlas{news: make(chan struct{}, 1), turned: make(chan struct{})}
	a.set(m)
	return a
}

// Now is the newest map.
func (a *atlas) Now() *chart { return a.now.Load() }

// News has a value when the map has changed since the last one was taken. It
// is for one reader.
func (a *atlas) News() <-chan struct{} { return a.news }

// Changed is closed when the map has changed since the call.
func (a *atlas) Changed() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.turned
}

// Begin takes a first map, of version 0, unless the atlas has a map already.
func (a *atlas) Begin(m control.Map) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.Now(); now.Version == 0 && len(now.Members) == 0 {
		a.set(m)
	}
}

// Offer takes the map if it is newer.
func (a *atlas) Offer(m control.Map) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.Version > a.Now().Version {
		a.set(m)
	}
}

func (a *atlas) set(m control.Map) {
	c := &chart{Map: m, Lead: m.Leads(), received: time.Now()}
	for _, s := range m.Shards {
		c.IDs = append(c.IDs, s.ID)
	}
	a.now.Store(c)
	close(a.turned)
	a.turned = make(chan struct{})
	select {
	case a.news <- struct{}{}:
	default:
	}
}
