package permits

import (
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/goroutine"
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
	// WillGrow is set if the grant is about to grow, once other nodes have given up theirs.
	WillGrow bool `json:"More"`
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
	// denied one, at deniedAt. ratesUsedAt is the time of the last call to RateShare, and lastUsedAt that of the last
	// call to RateShare or MayOpenConnection.
	active, wanted                    int
	deniedAt, ratesUsedAt, lastUsedAt time.Time
	// progressedAt is when a connection was last opened, closed or between two messages.
	progressedAt time.Time
	// demand describes the mail that is waiting, and hasDemand is set once SetDemand has been called.
	demand    Demand
	hasDemand bool
	// recentDemand is the demand that was reported at the time recentAt.
	recentDemand Demand
	recentAt     time.Time
	// callInterval is the longest recent gap between two calls. grewAt is when the grant last grew.
	callInterval time.Duration
	grewAt       time.Time
	// grant is the latest grant, and grantExpiry is its expiry.
	grant       Grant
	grantExpiry time.Time
	// dormant is set while the permit is missing from Node.polled.
	dormant bool
}

// MayOpenConnection reports whether the node may open another connection. If so, it counts the connection as active, and
// otherwise it records the demand for the next grant. active and wanted are the current and desired number of connections.
func (p *Permit) MayOpenConnection(active, wanted int) bool {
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
		p.progressedAt = now
	} else {
		p.wanted = max(p.wanted, wanted, active+1)
		p.deniedAt = now
	}
	contended := p.grant.Contended
	p.unlockAfterUse()
	if !allowed || contended {
		p.node.wake()
	}
	return allowed
}

// ConnectionClosed records that a connection has closed and active remain. satisfied means that there is nothing more to
// send, which frees the rest of the grant for other nodes immediately.
func (p *Permit) ConnectionClosed(active int, satisfied bool) {
	p.mu.Lock()
	awaited := p.limit > 0 && active < p.active && (active >= p.grant.Connections || p.grant.Contended)
	if active < p.active {
		p.progressedAt = p.node.o.Now()
	}
	p.active = active
	if satisfied {
		p.deniedAt = time.Time{}
		p.ratesUsedAt = time.Time{}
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
	needsTurn := p.grant.Contended || (p.limit > 0 && p.grant.Connections == 0)
	changed := d.Priority > p.demand.Priority || (needsTurn && (d.Priority != p.demand.Priority || d.Brief != p.demand.Brief || d.Waiting != p.demand.Waiting))
	p.demand = d
	p.hasDemand = true
	p.mu.Unlock()
	if changed {
		p.node.wake()
	}
}

// IsContended reports whether other nodes are waiting for a connection, so that none should be kept idle.
func (p *Permit) IsContended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.grant.Contended
}

// Covers reports whether the current grant covers active connections. Connections call it between messages, so it also
// records that they are making progress.
func (p *Permit) Covers(active int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progressedAt = p.node.o.Now()
	return p.limit == 0 || active <= p.grantLocked(p.progressedAt).Connections
}

// RateShare returns this node's share of all rates and the maximum number of nodes that share them. A node
// receives a share only while it keeps calling RateShare.
func (p *Permit) RateShare() (share float64, nodes int) {
	p.mu.Lock()
	now := p.node.o.Now()
	fresh := now.Sub(p.ratesUsedAt) > demandTTL
	p.recordUseLocked(now)
	p.ratesUsedAt = now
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
	return p.grantLocked(p.node.o.Now()), p.grantExpiry
}

// recordUseLocked records that the permit is in use, and how often. An idle permit was not renewed, so its old expiry
// would look like an unreachable leader. Moving it to now gives the leader fallbackDelay to respond.
func (p *Permit) recordUseLocked(now time.Time) {
	if now.Sub(p.lastUsedAt) > idleTimeout && now.After(p.grantExpiry) {
		p.grantExpiry = now
	}
	if gap := min(now.Sub(p.lastUsedAt), leaseDuration); gap >= minRefreshGap { // calls closer together count as one
		p.callInterval = max(gap, p.callInterval/2)
	}
	p.lastUsedAt = now
}

// grantLocked returns the grant in effect at now: the lease, nothing shortly after it has expired or while
// idle, and otherwise the fallback grant.
func (p *Permit) grantLocked(now time.Time) Grant {
	switch {
	case now.Before(p.grantExpiry):
		return p.grant
	case now.Before(p.grantExpiry.Add(fallbackDelay)), now.Sub(p.lastUsedAt) > idleTimeout:
		return Grant{Nodes: p.grant.Nodes}
	}
	return p.node.fallbackGrant(p.key, p.limit)
}

// fallbackGrant returns the equal share that a node uses when it cannot reach a leader. The shares of all
// nodes add up to the limit, except that a node without a quorum gets at least one connection, because it may be the
// only one running.
func (nd *Node) fallbackGrant(key string, limit int) Grant {
	members := append(nd.o.Members.Others(), nd.o.Node)
	slices.SortFunc(members, func(a, b string) int { return strings.Compare(rendezvousHash(key, a), rendezvousHash(key, b)) })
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
func (p *Permit) report(now time.Time) (usageReport, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isDemandCurrentLocked(p.deniedAt, now) {
		p.wanted = 0
	}
	r := usageReport{
		Key: p.key, Limit: p.limit, Active: p.active, Wanted: max(p.wanted, p.active), UsesRates: p.isDemandCurrentLocked(p.ratesUsedAt, now),
	}
	if p.hasDemand {
		r.Demand = p.smoothDemandLocked(now).report()
	}
	if r.UsesRates && p.limit > 0 { // sending under a rate needs a connection
		r.Wanted = max(r.Wanted, p.active+1)
	}
	// If this node has all connections and makes no progress, one stops counting against the limit. Closing it instead
	// could cause a duplicate.
	if p.limit > 0 && p.active >= p.limit && now.Sub(p.progressedAt) >= stallTimeout {
		r.Active--
		r.Wanted = r.Active
	}
	if !r.UsesRates {
		p.grant.Share = 0 // released: other nodes may have it once this report arrives
	}
	if now.Before(p.grantExpiry) {
		r.Connections = p.grant.Connections
		r.Share = p.grant.Share
		r.RemainingMillis = p.grantExpiry.Sub(now).Milliseconds()
	}
	return r, p.active > 0 || now.Sub(p.lastUsedAt) <= idleTimeout
}

// smoothDemandLocked returns the demand to report. Mail that has left counts for demandTTL longer, so that shares
// do not move with every message. A node that others are waiting for reports only what it has now.
func (p *Permit) smoothDemandLocked(now time.Time) Demand {
	d := p.demand.Plus(p.recentDemand)
	if p.demand.Waiting {
		d.SmallJobCount = p.demand.SmallJobCount
	}
	if d != p.demand && !p.grant.Contended && now.Sub(p.recentAt) < demandTTL {
		return d
	}
	p.recentDemand = p.demand
	p.recentAt = now
	return p.demand
}

// isDemandCurrentLocked reports whether a demand made at the time requestedAt is still current.
func (p *Permit) isDemandCurrentLocked(requestedAt, now time.Time) bool {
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
	case g.Connections < p.grant.Connections && p.active < p.grant.Connections, g.Share < p.grant.Share-epsilon:
		p.node.refreshNow() // to acknowledge the reduction
	case g.WillGrow:
		p.node.wake()
	}
	if g.Share > p.grant.Share || g.Connections > p.grant.Connections {
		p.grewAt = p.node.o.Now()
		goroutine.Signal(p.node.granted)
	}
	p.grant = g
	p.grantExpiry = requestedAt.Add(leaseDuration)
}
