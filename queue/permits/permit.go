package permits

import (
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// leaseDuration is the lifetime of a grant. A node that cannot reach a leader waits another fallbackDelay
	// before it uses an equal share.
	leaseDuration = 4 * time.Second
	fallbackDelay = leaseDuration
	// demandTTL is how long after its last call a node still counts as using rates or wanting connections. A
	// node that is short of CPU time calls less often, so a new grant is kept for it for graceCalls call
	// intervals, up to leaseDuration.
	demandTTL, graceCalls = 600 * time.Millisecond, 3
	// idleTimeout is how long an unused permit continues to be renewed.
	idleTimeout = 10 * time.Second
	// stallTimeout is how long a node may have all connections of a limit without finishing a message. One of them then
	// stops counting against the limit. Closing it instead could cause a duplicate.
	stallTimeout = 45 * time.Second
)

// Grant is a node's part of a limit.
type Grant struct {
	// Connections is the number of connections allowed. Existing connections beyond that may continue until
	// they close.
	Connections int `json:"Connections"`
	// Share is the node's fraction of all rates, from 0 to 1.
	Share float64 `json:"Share"`
	// Nodes is the maximum number of nodes that share the rates.
	Nodes int `json:"Nodes"`
	// More is set if the grant is about to grow, once other nodes have given up theirs.
	More bool `json:"More"`
	// Contended is set if other nodes are waiting for any connection that this node can spare.
	Contended bool `json:"Contended"`
}

// Permit is this node's leased share of a limit. Its methods are safe for concurrent use and never wait for
// the network.
type Permit struct {
	key  string
	node *Node

	mu sync.Mutex
	// limit is the cluster-wide connection limit, or 0 for none.
	limit int
	// active is the number of open connections. wanted is the number that the node asked for when it was last
	// denied one, at the time denied. used is the time of the last call to Rates, and seen that of the last
	// call to Rates or Connection.
	active, wanted     int
	denied, used, seen time.Time
	// progressed is when a connection was last opened, closed or between two messages.
	progressed time.Time
	// demand describes the mail that is waiting, and hasDemand is set once SetDemand has been called.
	demand    Demand
	hasDemand bool
	// recent is the demand that was reported at the time recentAt.
	recent   Demand
	recentAt time.Time
	// callInterval is the longest recent gap between two calls. grewAt is when the grant last grew.
	callInterval time.Duration
	grewAt       time.Time
	// held is the latest grant, and until is its expiry.
	held  Grant
	until time.Time
	// dormant is set while the permit is missing from Node.polled.
	dormant bool
}

// Connection reports whether the node may open another connection. active and wanted are its current and
// desired number of connections.
func (p *Permit) Connection(active, wanted int) bool {
	p.mu.Lock()
	now := p.node.o.Now()
	p.recordUseLocked(now)
	p.active = active
	if p.limit == 0 {
		p.unlockAfterUse()
		return true
	}
	allowed := active < p.grantLocked(now).Connections
	if allowed {
		p.active++
		p.progressed = now
	} else {
		p.wanted = max(p.wanted, wanted, active+1)
		p.denied = now
	}
	contended := p.held.Contended
	p.unlockAfterUse()
	if !allowed || contended {
		p.node.wake()
	}
	return allowed
}

// Ended records that a connection has closed and active remain. satisfied means that there is nothing more to
// send, which frees the rest of the grant for other nodes immediately.
func (p *Permit) Ended(active int, satisfied bool) {
	p.mu.Lock()
	awaited := p.limit > 0 && active < p.active && (active >= p.held.Connections || p.held.Contended)
	if active < p.active {
		p.progressed = p.node.o.Now()
	}
	p.active = active
	if satisfied {
		p.denied = time.Time{}
		p.used = time.Time{}
	}
	p.unlockAfterUse()
	if awaited { // another node is waiting for this connection
		p.node.refreshNow()
	} else if satisfied {
		p.node.wake()
	}
}

// SetDemand records what is waiting for the limit on this node. The leader divides the limit accordingly.
func (p *Permit) SetDemand(d Demand) {
	p.mu.Lock()
	needsTurn := p.held.Contended || (p.limit > 0 && p.held.Connections == 0)
	changed := d.Priority > p.demand.Priority || (needsTurn && (d.Priority != p.demand.Priority || d.Brief != p.demand.Brief || d.Waiting != p.demand.Waiting))
	p.demand = d
	p.hasDemand = true
	p.mu.Unlock()
	if changed {
		p.node.wake()
	}
}

// Contended reports whether other nodes are waiting for a connection, so that none should be kept idle.
func (p *Permit) Contended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held.Contended
}

// Keeps reports whether the current grant covers active connections. Connections call it between messages.
func (p *Permit) Keeps(active int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progressed = p.node.o.Now()
	return p.limit == 0 || active <= p.grantLocked(p.progressed).Connections
}

// Rates returns this node's share of all rates and the maximum number of nodes that share them. A node
// receives a share only while it keeps calling Rates.
func (p *Permit) Rates() (share float64, nodes int) {
	p.mu.Lock()
	now := p.node.o.Now()
	fresh := now.Sub(p.used) > demandTTL
	p.recordUseLocked(now)
	p.used = now
	g := p.grantLocked(now)
	p.unlockAfterUse()
	if fresh {
		p.node.wake()
	}
	return g.Share, g.Nodes
}

// CurrentGrant returns the grant currently in effect and the expiry of the last lease.
func (p *Permit) CurrentGrant() (Grant, time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.grantLocked(p.node.o.Now()), p.until
}

// recordUseLocked records that the permit is in use. An idle permit was not renewed, which must not be
// mistaken for an unreachable leader, so the node first waits for a response.
func (p *Permit) recordUseLocked(now time.Time) {
	if now.Sub(p.seen) > idleTimeout && now.After(p.until) {
		p.until = now
	}
	if gap := min(now.Sub(p.seen), leaseDuration); gap >= minRefreshGap { // calls closer together count as one
		p.callInterval = max(gap, p.callInterval/2)
	}
	p.seen = now
}

// grantLocked returns the grant in effect at now: the lease, nothing shortly after it has expired or while
// idle, and otherwise the fallback grant.
func (p *Permit) grantLocked(now time.Time) Grant {
	switch {
	case now.Before(p.until):
		return p.held
	case now.Before(p.until.Add(fallbackDelay)), now.Sub(p.seen) > idleTimeout:
		return Grant{Nodes: p.held.Nodes}
	}
	return p.node.fallbackGrant(p.key, p.limit)
}

// fallbackGrant returns the equal share that a node uses when it cannot reach a leader. The shares of all
// nodes add up to the limit, except that a node without a quorum gets at least one connection, because it may be the
// only one running.
func (nd *Node) fallbackGrant(key string, limit int) Grant {
	members := append(nd.o.Members.Others(), nd.o.Node)
	slices.SortFunc(members, func(a, b string) int { return strings.Compare(rank(key, a), rank(key, b)) })
	n := len(members)
	g := Grant{Connections: limit / n, Share: 1 / float64(n), Nodes: n}
	if slices.Index(members, nd.o.Node) < limit%n {
		g.Connections++
	}
	if limit > 0 && g.Connections == 0 && nd.o.LacksQuorum != nil && nd.o.LacksQuorum() {
		g.Connections = 1
	}
	return g
}

// report expires old demand and returns the permit's report for the leader. It returns false if the permit is
// idle.
func (p *Permit) report(now time.Time) (report, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.wantsLocked(p.denied, now) {
		p.wanted = 0
	}
	r := report{
		Key: p.key, Limit: p.limit, Active: p.active, Wanted: max(p.wanted, p.active), Rates: p.wantsLocked(p.used, now),
	}
	if p.hasDemand {
		r.Demand = p.smoothDemandLocked(now).report()
	}
	if r.Rates && p.limit > 0 { // sending under a rate needs a connection
		r.Wanted = max(r.Wanted, p.active+1)
	}
	if p.limit > 0 && p.active >= p.limit && now.Sub(p.progressed) >= stallTimeout {
		r.Active--
		r.Wanted = r.Active
	}
	if !r.Rates {
		p.held.Share = 0 // released: other nodes may have it once this report arrives
	}
	if now.Before(p.until) {
		r.Connections = p.held.Connections
		r.Share = p.held.Share
		r.LeftMS = p.until.Sub(now).Milliseconds()
	}
	return r, p.active > 0 || now.Sub(p.seen) <= idleTimeout
}

// smoothDemandLocked returns the demand to report. Mail that has left counts for demandTTL longer, so that shares
// do not move with every message. A node that others are waiting for reports only what it has now.
func (p *Permit) smoothDemandLocked(now time.Time) Demand {
	d := p.demand.Plus(p.recent)
	if p.demand.Waiting {
		d.Few = p.demand.Few
	}
	if d != p.demand && !p.held.Contended && now.Sub(p.recentAt) < demandTTL {
		return d
	}
	p.recent = p.demand
	p.recentAt = now
	return p.demand
}

// wantsLocked reports whether a demand made at the time requestedAt is still current.
func (p *Permit) wantsLocked(requestedAt, now time.Time) bool {
	since := now.Sub(requestedAt)
	return since <= demandTTL || (requestedAt.Before(p.grewAt) && since <= min(graceCalls*p.callInterval, leaseDuration))
}

// storeGrant stores a grant from a request sent at the time requestedAt, unless the grant has expired. The node
// times the lease from the request and the leader from the response, so it expires on the node first.
func (p *Permit) storeGrant(g Grant, requestedAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.node.o.Now().Sub(requestedAt) >= leaseDuration {
		return
	}
	switch {
	case g.Connections < p.held.Connections && p.active < p.held.Connections, g.Share < p.held.Share-epsilon:
		p.node.refreshNow() // to acknowledge the reduction
	case g.More:
		p.node.wake()
	}
	if g.Share > p.held.Share || g.Connections > p.held.Connections {
		p.grewAt = p.node.o.Now()
		notify(p.node.granted)
	}
	p.held = g
	p.until = requestedAt.Add(leaseDuration)
}
