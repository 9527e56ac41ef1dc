package permits

import (
	"sync"
	"time"
)

// report is a node's statement to the leader about one key: its usage, its demand and its current lease.
type report struct {
	Key   string `json:"key"`
	Limit int    `json:"limit,omitempty"`
	// Active and Wanted are the node's current and desired number of connections. Rates is set if it is
	// sending under a message or byte rate limit.
	Active int  `json:"active,omitempty"`
	Wanted int  `json:"wanted,omitempty"`
	Rates  bool `json:"rates,omitempty"`
	// Connections and Share are its current grant, which expires in LeftMS milliseconds.
	Connections int     `json:"connections,omitempty"`
	Share       float64 `json:"share,omitempty"`
	LeftMS      int64   `json:"left_ms,omitempty"`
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
	granted, held  Grant
	active, wanted int
	rates          bool
	until          time.Time
}

// connections returns the number of connections that the node may be using.
func (h *holder) connections() int { return max(h.granted.Connections, h.held.Connections, h.active) }

// share returns the share of the rates that the node may be using.
func (h *holder) share() float64 { return max(h.granted.Share, h.held.Share) }

// ledgers holds the ledger of each shard that this node leads.
type ledgers struct {
	mu      sync.Mutex
	byShard map[uint16]*ledger
}

// recordReport drops the key's expired holders, stores the node's report and returns its entry.
func (l *ledger) recordReport(node string, r report, now time.Time) *holder {
	holders := l.keys[r.Key]
	if holders == nil {
		holders = map[string]*holder{}
		l.keys[r.Key] = holders
	}
	for name, h := range holders {
		if now.After(h.until) {
			delete(holders, name)
		}
	}
	h := holders[node]
	if h == nil {
		h = &holder{}
		holders[node] = h
	}
	h.held = Grant{Connections: r.Connections, Share: r.Share}
	h.active, h.wanted, h.rates = r.Active, r.Wanted, r.Rates
	if left := now.Add(time.Duration(r.LeftMS) * time.Millisecond); left.After(h.until) {
		h.until = left
	}
	return h
}

// grant records a report, and computes and records the node's new grant. nodes is the number of members.
func (l *ledger) grant(node string, r report, nodes int, now time.Time) Grant {
	h := l.recordReport(node, r, now)
	g := h.held
	l.complete = l.complete || now.Sub(l.startedAt) > leaseDuration
	if l.complete {
		holders := l.keys[r.Key]
		g.Connections = min(fairConnections(holders, h, r.Limit), r.Limit-sumOthers(holders, h, (*holder).connections))
		fair := h.fairShare(holders)
		g.Share = min(fair, 1-sumOthers(holders, h, (*holder).share))
		g.More = g.Share < fair-1e-9
	}
	g.Connections, g.Share, g.Nodes = max(g.Connections, 0), max(g.Share, 0), nodes
	h.granted, h.until = g, now.Add(leaseDuration)
	return g
}

// sumOthers returns the sum of a quantity over all holders but one.
func sumOthers[N int | float64](holders map[string]*holder, but *holder, of func(*holder) N) N {
	var total N
	for _, h := range holders {
		if h != but {
			total += of(h)
		}
	}
	return total
}

// fairShare returns h's equal share of the rates among the nodes that use them, or 0 if h does not.
func (h *holder) fairShare(holders map[string]*holder) float64 {
	if !h.rates {
		return 0
	}
	n := 0
	for _, o := range holders {
		if o.rates {
			n++
		}
	}
	return 1 / float64(n)
}

// fairConnections returns h's max-min fair share of limit. No node gets more than it wants, and nodes that
// want more than an equal share all get the same number, rounded up.
func fairConnections(holders map[string]*holder, h *holder, limit int) int {
	left, unsatisfied := limit, 0
	for _, o := range holders {
		if o.wanted > 0 {
			unsatisfied++
		}
	}
	level := 0
	for done := map[*holder]bool{}; unsatisfied > 0; {
		level = left / unsatisfied
		below := 0
		for _, o := range holders {
			if !done[o] && o.wanted > 0 && o.wanted <= level {
				done[o] = true
				left -= o.wanted
				below++
			}
		}
		if unsatisfied -= below; below == 0 {
			// Round up: the remainder goes to the first nodes to ask while it is free.
			if left%unsatisfied > 0 {
				level++
			}
			break
		}
	}
	if unsatisfied == 0 {
		return h.wanted
	}
	return min(h.wanted, level)
}
