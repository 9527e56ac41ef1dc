package permits

import (
	"maps"
	"math"
	"sync"
	"time"
)

// usageReport is a node's statement to the leader about one key: its usage, its demand and its current lease.
type usageReport struct {
	Key   string `json:"key"`
	Limit int    `json:"limit,omitempty"`
	// Active and Wanted are the node's current and desired number of connections. UsesRates is set if it is
	// sending under a message or byte rate limit.
	Active    int  `json:"active,omitempty"`
	Wanted    int  `json:"wanted,omitempty"`
	UsesRates bool `json:"rates,omitempty"`
	// Connections and Share are its current grant, which expires in RemainingMillis milliseconds.
	Connections     int     `json:"connections,omitempty"`
	Share           float64 `json:"share,omitempty"`
	RemainingMillis int64   `json:"left_ms,omitempty"`
	// Demand describes the mail that is waiting.
	Demand demandReport `json:"demand,omitzero"`
}

// ledger records the grants that a shard's leader has made in one term.
type ledger struct {
	term uint64
	// complete is set once all grants of earlier leaders are known or have expired.
	complete  bool
	startedAt time.Time
	keys      map[string]map[string]*holder // by key and node
}

// holder is a node that holds part of a limit. A node may not know yet that its grant has shrunk, so the
// larger of the granted and reported amounts counts.
type holder struct {
	node              string
	granted, reported Grant
	active, wanted    int
	usesRates         bool
	demand            demandReport
	// reportedAt is the time of the last report, and leaseExpiry the end of the lease. reportRequested is set if the
	// node has been asked to report since.
	reportedAt, leaseExpiry time.Time
	reportRequested         bool

	// target is what the node should have, once others have given it up. entitlement is its fair number of
	// connections, and outranked is set if another node has more urgent mail. usable is the part of wanted that
	// it has mail for.
	usable      int
	target      Grant
	entitlement float64
	outranked   bool
	// balanceSeconds is the connection time, in seconds, that the node is owed. changedAt is when its number of
	// connections last changed.
	balanceSeconds float64
	changedAt      time.Time
}

// connections returns the number of connections that the node may be using.
func (h *holder) connections() int {
	return max(h.granted.Connections, h.reported.Connections, h.active)
}

// share returns the share of the rates that the node may be using.
func (h *holder) share() float64 { return max(h.granted.Share, h.reported.Share) }

// ledgers holds the ledger of each shard that this node leads.
type ledgers struct {
	mu        sync.Mutex
	byShard   map[uint16]*ledger
	evictedAt time.Time
}

// evictExpired deletes the expired holders and the keys that have no others, at most once per idleTimeout.
func (ls *ledgers) evictExpired(now time.Time) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if now.Sub(ls.evictedAt) < idleTimeout {
		return
	}
	ls.evictedAt = now
	for _, l := range ls.byShard {
		for key, holders := range l.keys {
			maps.DeleteFunc(holders, func(_ string, h *holder) bool { return now.After(h.leaseExpiry) })
			if len(holders) == 0 {
				delete(l.keys, key)
			}
		}
	}
}

// recordReport drops the key's expired holders, stores the node's report and returns its entry.
func (l *ledger) recordReport(node string, r usageReport, now time.Time) *holder {
	holders := l.keys[r.Key]
	if holders == nil {
		holders = map[string]*holder{}
		l.keys[r.Key] = holders
	}
	var lastReport time.Time
	for name, h := range holders {
		if now.After(h.leaseExpiry) {
			delete(holders, name)
		} else if h.reportedAt.After(lastReport) {
			lastReport = h.reportedAt
		}
	}
	updateBalances(holders, now.Sub(lastReport))
	h := holders[node]
	if h == nil {
		h = &holder{node: node, granted: Grant{Connections: r.Connections, Share: r.Share}}
		holders[node] = h
	}
	h.reported = Grant{Connections: r.Connections, Share: r.Share}
	h.active = r.Active
	h.wanted = r.Wanted
	h.usesRates = r.UsesRates
	h.demand = r.Demand
	h.reportedAt = now
	h.reportRequested = false
	if left := now.Add(time.Duration(r.RemainingMillis) * time.Millisecond); left.After(h.leaseExpiry) {
		h.leaseExpiry = left
	}
	return h
}

// grant records a report, and computes and records the node's new grant. nodes is the number of members. It also
// returns the other nodes whose grants should change now.
func (l *ledger) grant(node string, r usageReport, nodes int, now time.Time) (g Grant, nodesToPoll []string) {
	h := l.recordReport(node, r, now)
	holders := l.keys[r.Key]
	g = h.reported
	// Until all grants of earlier leaders are known or have expired, a node keeps what it reports.
	l.complete = l.complete || now.Sub(l.startedAt) > leaseDuration
	if l.complete {
		divideLimit(holders, r.Limit, now)
		g = h.available(holders, r.Limit)
	}
	if g.Connections != h.granted.Connections {
		h.changedAt = now
	}
	g.Nodes = nodes
	h.granted = g
	h.leaseExpiry = now.Add(leaseDuration)
	for name, other := range holders {
		if l.complete && other != h && !other.reportRequested && other.available(holders, r.Limit).differs(other.granted) {
			other.reportRequested = true
			nodesToPoll = append(nodesToPoll, name)
		}
	}
	return g, nodesToPoll
}

// available returns the part of h's target that no other node may be using.
func (h *holder) available(holders map[string]*holder, limit int) Grant {
	g := h.target
	g.Connections = max(min(g.Connections, limit-sumOthers(holders, h, (*holder).connections)), 0)
	g.Share = max(min(g.Share, 1-sumOthers(holders, h, (*holder).share)), 0)
	g.WillGrow = g.WillGrow || g.Share < h.target.Share-epsilon
	return g
}

// differs reports whether two grants allow different amounts.
func (g Grant) differs(other Grant) bool {
	return g.Connections != other.Connections || math.Abs(g.Share-other.Share) > epsilon
}

// sumOthers returns the sum of a quantity over all holders but one.
func sumOthers[N int | float64](holders map[string]*holder, except *holder, quantity func(*holder) N) N {
	var total N
	for _, h := range holders {
		if h != except {
			total += quantity(h)
		}
	}
	return total
}
