package controller

import (
	"slices"
	"sync"
	"time"
)

// maxYieldDuration is how long a cordoned leader withholds deliveries in one term. If no replica has taken over by then,
// none may be able to, and the shard's mail must not wait for one.
const maxYieldDuration = 15 * time.Second

// yieldTracker records when a cordoned leader began to withhold the deliveries of each shard.
type yieldTracker struct {
	mu      sync.Mutex // guards byShard
	byShard map[uint16]yieldStart
}

type yieldStart struct {
	term  uint64
	since time.Time
}

// elapsed returns the time since the first call for the shard in this term.
func (y *yieldTracker) elapsed(shard uint16, term uint64) time.Duration {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.byShard[shard].term != term {
		y.byShard[shard] = yieldStart{term: term, since: time.Now()}
	}
	return time.Since(y.byShard[shard].since)
}

// Yields reports whether this node should leave a shard's deliveries to the next leader. A cordoned node wins an
// election if it has the longest log, and then leads until another replica has caught up.
func (m *Balancer) Yields(shard uint16) bool {
	if !m.isCordoned(m.o.Self) {
		return false
	}
	g, err := m.o.Groups.Get(shard)
	if err != nil {
		return false
	}
	hasSuccessor := slices.ContainsFunc(m.o.Peers.Names(), func(name string) bool {
		o, alive := m.o.Peers.Get(name)
		return alive && !m.isCordoned(name) && !o.Report.Witness && !o.Report.Draining && m.voterID(g, name) != ""
	})
	return hasSuccessor && m.yields.elapsed(shard, g.Term) < maxYieldDuration
}

// isCordoned reports whether the named member is cordoned.
func (m *Balancer) isCordoned(name string) bool { return m.o.Cordoned != nil && m.o.Cordoned(name) }
