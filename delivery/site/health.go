package site

import (
	"net/netip"
	"sync"
	"time"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
)

// health tracks failures per IP address and port, across all destinations.
type health struct {
	o       Options
	mu      sync.Mutex
	entries map[endpoint]addrHealth
}

// addrHealth is the state of one endpoint. It can be evicted once all of its times have passed.
type addrHealth struct {
	failures int
	// avoidUntil is the time until which other addresses are preferred.
	avoidUntil time.Time
	// level is the TLS level that the endpoint has needed. It is forgotten at the time fresh.
	level          failover.TLSLevel
	downgradeUntil time.Time
	// smallHelloUntil is the time until which it gets the small ClientHello. It stays set until the full one works.
	smallHelloUntil time.Time
}

// maxHealthEntries limits the size of the health table.
const maxHealthEntries = 16384

// downgradeTTL is how long a TLS downgrade is remembered for an address.
const downgradeTTL = 10 * time.Minute

func newHealth(o Options) *health { return &health{o: o, entries: map[endpoint]addrHealth{}} }

// endpoint is a remote address combined with our egress settings. A host that rejects one source address may
// accept another.
type endpoint struct {
	addr      netip.AddrPort
	egressKey string
}

// endpointOf returns the health table key for h under the connector's egress settings.
func (c *connector) endpointOf(h route.Host) endpoint {
	p := endpoint{addr: netip.AddrPortFrom(h.Addr, h.Port)}
	if c.target.Egress != nil {
		p.egressKey = c.target.Egress.Key
	}
	return p
}

// isBackingOff reports whether the endpoint failed recently and should be avoided.
func (h *health) isBackingOff(at endpoint) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.o.Now().Before(h.entries[at].avoidUntil)
}

// levelFor returns the TLS level that the endpoint has recently needed.
func (h *health) levelFor(at endpoint) failover.TLSLevel {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := h.entries[at]; h.o.Now().Before(n.downgradeUntil) {
		return n.level
	}
	return failover.Best
}

// markFailed records a failure and extends the endpoint's backoff.
func (h *health) markFailed(at endpoint) {
	h.update(at, func(n *addrHealth) {
		n.avoidUntil = h.o.Now().Add(backoff(n.failures, 4*h.o.InitialBackoff, h.o.MaxBackoff))
		n.failures++
	})
}

// markDowngraded remembers for downgradeTTL which TLS level the endpoint needs.
func (h *health) markDowngraded(at endpoint, s failover.TLSLevel) {
	h.update(at, func(n *addrHealth) {
		n.level = s
		n.downgradeUntil = h.o.Now().Add(downgradeTTL)
	})
}

// markWorking clears the endpoint's failures and backoff.
func (h *health) markWorking(at endpoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n, ok := h.entries[at]
	if !ok {
		return
	}
	n.failures = 0
	n.avoidUntil = time.Time{}
	h.entries[at] = n
}

// update applies f to the endpoint's entry, evicting entries first if the table is full.
func (h *health) update(at endpoint, f func(*addrHealth)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.entries) >= maxHealthEntries {
		h.evictLocked()
	}
	n := h.entries[at]
	f(&n)
	h.entries[at] = n
}

// evictLocked removes expired entries, or all entries if the table is still full.
func (h *health) evictLocked() {
	now := h.o.Now()
	for a, n := range h.entries {
		if now.After(n.avoidUntil) && now.After(n.downgradeUntil) && now.After(n.smallHelloUntil) {
			delete(h.entries, a)
		}
	}
	if len(h.entries) >= maxHealthEntries {
		clear(h.entries)
	}
}
