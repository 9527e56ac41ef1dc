package site

import (
	"net/netip"
	"sync"
	"time"

	"quorumta/delivery/route"
)

// health tracks failures per IP address and port, across all destinations.
type health struct {
	o     Options
	mu    sync.Mutex
	notes map[place]note
}

// addrHealth is the state of one endpoint. It can be evicted once both of its times have passed.
type note struct {
	failures int
	// dead is the time until which other addresses are preferred.
	dead time.Time
	// level is the TLS level to use until the time fresh, after which the best level is tried again.
	secrecy secrecy
	fresh   time.Time
}

// maxHealthEntries limits the size of the health table.
const mostNotes = 16384

// downgradeTTL is how long a TLS downgrade is remembered for an address.
const lesserFor = 10 * time.Minute

func newHealth(o Options) *health { return &health{o: o, notes: map[place]note{}} }

// endpoint is a remote address combined with our egress settings. A host that rejects one source address may
// accept another.
type place struct {
	addr netip.AddrPort
	way  string
}

// endpointOf returns the health table key for h under the connector's egress settings.
func (c *call) at(h route.Host) place {
	p := place{addr: netip.AddrPortFrom(h.Addr, h.Port)}
	if c.target.Way != nil {
		p.way = c.target.Way.Key
	}
	return p
}

// isBackingOff reports whether the endpoint failed recently and should be avoided.
func (h *health) dead(at place) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.o.Now().Before(h.notes[at].dead)
}

// levelFor returns the TLS level to start with at the endpoint.
func (h *health) secrecy(at place) secrecy {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := h.notes[at]; h.o.Now().Before(n.fresh) {
		return n.secrecy
	}
	return modern
}

// markFailed records a failure and extends the endpoint's backoff.
func (h *health) failed(at place) {
	h.change(at, func(n *note) {
		n.dead = h.o.Now().Add(backoff(n.failures, 4*h.o.Suspend, h.o.SuspendMost))
		n.failures++
	})
}

// markDowngraded remembers for downgradeTTL that the endpoint needs a lower TLS level.
func (h *health) lesser(at place, s secrecy) {
	h.change(at, func(n *note) { n.secrecy, n.fresh = s, h.o.Now().Add(lesserFor) })
}

// markWorking clears the endpoint's failures and backoff.
func (h *health) worked(at place) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n, ok := h.notes[at]
	if !ok {
		return
	}
	n.failures, n.dead = 0, time.Time{}
	h.notes[at] = n
}

// update applies f to the endpoint's entry, evicting entries first if the table is full.
func (h *health) change(at place, f func(*note)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.notes) >= mostNotes {
		h.forgetLocked()
	}
	n := h.notes[at]
	f(&n)
	h.notes[at] = n
}

// evictLocked removes expired entries, or all entries if the table is still full.
func (h *health) forgetLocked() {
	now := h.o.Now()
	for a, n := range h.notes {
		if now.After(n.dead) && now.After(n.fresh) {
			delete(h.notes, a)
		}
	}
	if len(h.notes) >= mostNotes {
		clear(h.notes)
	}
}
