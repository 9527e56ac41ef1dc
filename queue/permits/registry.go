package permits

import (
	"maps"
	"slices"
	"time"
	"weak"
)

// dormantAfter is how long an unused permit is still polled. It must exceed idleTimeout plus leaseDuration.
const dormantAfter = time.Minute

// Permit returns this node's permit for key, creating it if necessary. connections is the cluster-wide
// connection limit, or 0 for none. The permit stays valid however long it is unused.
func (nd *Node) Permit(key string, connections int) *Permit {
	nd.permitsMu.Lock()
	defer nd.permitsMu.Unlock()
	p := nd.permits[key].Value()
	if p == nil {
		nd.pruneLocked()
		now := nd.o.Now()
		p = &Permit{key: key, node: nd, grantExpiry: now, lastUsedAt: now}
		nd.permits[key] = weak.Make(p)
		nd.polled = append(nd.polled, p)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit = connections
	return p
}

// pruneLocked deletes the keys of the permits that nobody holds, whenever the number of keys has doubled.
func (nd *Node) pruneLocked() {
	if len(nd.permits) < nd.pruneAtCount {
		return
	}
	maps.DeleteFunc(nd.permits, func(_ string, p weak.Pointer[Permit]) bool { return p.Value() == nil })
	nd.pruneAtCount = 2 * len(nd.permits)
}

// livePermits stops polling the unused permits and returns the rest.
func (nd *Node) livePermits() []*Permit {
	nd.permitsMu.Lock()
	defer nd.permitsMu.Unlock()
	now := nd.o.Now()
	nd.polled = slices.DeleteFunc(nd.polled, func(p *Permit) bool { return p.markDormant(now) })
	return slices.Clone(nd.polled)
}

// markDormant marks the permit as dormant if it is unused, and reports whether it did.
func (p *Permit) markDormant(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dormant = p.active == 0 && now.Sub(p.lastUsedAt) > dormantAfter
	return p.dormant
}

// unlockAfterUse releases p.mu, and resumes the polling of a dormant permit.
func (p *Permit) unlockAfterUse() {
	wasDormant := p.dormant
	p.dormant = false
	p.mu.Unlock()
	if !wasDormant {
		return
	}
	p.node.permitsMu.Lock()
	defer p.node.permitsMu.Unlock()
	p.node.polled = append(p.node.polled, p)
}
