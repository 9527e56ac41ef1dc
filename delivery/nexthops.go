package delivery

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// locator finds the next hops that queued recipients wait for, by running the routers. It needs no leadership, and
// does not depend on whether a recipient has been tried. It serves one scan, and is not safe for concurrent use.
type locator struct {
	*Deliverer
	router *route.Table
	// sitesByHop is built on first use. hopSuspensions caches the results of suspensionOf.
	sitesByHop     map[string][]*site.Site
	hopSuspensions map[string]string
	// lookupTime is the time spent on DNS lookups.
	lookupTime time.Duration
}

const (
	// maxLookupTime limits the DNS lookups of one scan. A later scan continues with the remaining domains.
	maxLookupTime = time.Second
	// normalHopsTimeout limits the lookups that tell whether a recipient's next hop is rerouted.
	normalHopsTimeout = 10 * time.Second
)

// newLocator returns a locator for the current routers and suspensions.
func (d *Deliverer) newLocator() *locator {
	return &locator{Deliverer: d, router: d.rules.Load().Router, hopSuspensions: map[string]string{}}
}

// Locator implements queue.Dispatcher.
func (d *Deliverer) Locator() query.Locator { return d.newLocator().locate }

// locate implements query.Locator. It returns the next hops and suspensions of each pending or in-flight recipient of
// m, or nil if m is scheduled for later. Of a held recipient, it returns only the suspensions.
func (l *locator) locate(ctx context.Context, m *state.Message) (waits []query.RecipientWait) {
	if m.Accepted.NotBefore().After(l.o.Queue.Now()) {
		return nil
	}
	fields := recipient.HeaderLoader(replicaOpener{l.o.Queue}, &m.Accepted)
	for i := range m.Recipients {
		phase := m.Recipients[i].Phase
		held := m.Held || m.Suspended || phase == state.Held
		if !phase.IsQueued() || (held && !l.suspensions.HasSuspensions()) {
			continue
		}
		w := query.RecipientWait{Recipient: uint32(i)}
		q := recipient.RoutingRequest(m, w.Recipient, fields)
		q.OverrideHosts, _ = l.suspensions.OverrideHosts(m, w.Recipient)
		location := l.router.Locate(ctx, q)
		w.Hops = location.Hops
		w.Unrouted = location.Unresolved
		w.Configured = len(location.Hops) > 0
		if location.MX {
			w.Hops, w.Unknown = l.locateByMX(ctx, location.Router, q)
		}
		if l.suspensions.HasSuspensions() {
			w.HopSuspension = l.suspensionOfAll(w.Hops)
			w.MailSuspension = l.suspensions.SuspendedBy(m, w.Recipient, nil)
		}
		if held {
			w = query.RecipientWait{Recipient: w.Recipient, Held: true, HopSuspension: w.HopSuspension, MailSuspension: w.MailSuspension}
		}
		waits = append(waits, w)
	}
	return waits
}

// normalHops implements suspension.Options.NormalHops.
func (d *Deliverer) normalHops(m *state.Message, n uint32) (hops []string, known bool) {
	ctx, cancel := context.WithTimeout(context.Background(), normalHopsTimeout)
	defer cancel()
	q := recipient.RoutingRequest(m, n, recipient.HeaderLoader(replicaOpener{d.o.Queue}, &m.Accepted))
	location := d.rules.Load().Router.Locate(ctx, q)
	return location.Hops, !location.Unresolved
}

// NextHopsOf returns the keys of the next hops for a domain's mail, unless routers single it out by its sender or
// content. It returns none if they cannot be determined.
func (d *Deliverer) NextHopsOf(ctx context.Context, domain string) []string {
	sample := state.Recipient{Phase: state.Pending}
	sample.Address = mail.Address{Local: "postmaster", Domain: domain}
	for _, w := range d.newLocator().locate(ctx, &state.Message{Recipients: []state.Recipient{sample}}) {
		return w.Hops
	}
	return nil
}

// CheckOverride is route.Table.CheckOverride for the current routers.
func (d *Deliverer) CheckOverride(ctx context.Context, host string) error {
	return d.rules.Load().Router.CheckOverride(ctx, host)
}

// replicaOpener reads content from this node's replicas, whichever node leads them.
type replicaOpener struct{ queue *queue.Queue }

// OpenContent implements recipient.Opener.
func (o replicaOpener) OpenContent(a *event.Accepted) (io.ReadCloser, error) {
	replica := o.queue.ReadOnlyLeader(a.ID.Shard(), 0)
	if replica == nil {
		return nil, intake.ErrUnavailable
	}
	return replica.OpenContent(a)
}

// locateByMX returns the next hop of a recipient that a router sends to its domain's MX hosts. It returns none if the
// domain has no usable hosts, and sets unknown if the lookup has failed or there was no time for it.
func (l *locator) locateByMX(ctx context.Context, router string, q route.Request) (hops []string, unknown bool) {
	origin := site.Origin{Router: router, Domain: q.Input.Rcpt.Domain}
	start := l.o.Now()
	hop, cached := l.mxHops.get(origin, start)
	if !cached {
		if l.lookupTime >= maxLookupTime {
			return nil, true
		}
		lookupCtx, cancel := context.WithTimeout(ctx, maxLookupTime)
		defer cancel()
		d := l.router.Route(lookupCtx, q)
		l.lookupTime += l.o.Now().Sub(start)
		if ctx.Err() != nil {
			return nil, true
		}
		hop = netutil.NextHopKey(d.Target.Key)
		if d.IsUnresolved() || lookupCtx.Err() != nil {
			hop = unknownHop // cached, so that a slow domain does not use up the time of every scan
		}
		l.mxHops.set(origin, hop, start)
	}
	if hop == unknownHop {
		return nil, true
	}
	if hop == "" {
		return nil, false
	}
	return []string{hop}, false
}

// suspensionOfAll returns the key of the suspension of the first next hop if all are suspended, and otherwise "".
func (l *locator) suspensionOfAll(hops []string) string {
	if len(hops) == 0 || slices.ContainsFunc(hops, func(hop string) bool { return l.suspensionOf(hop) == "" }) {
		return ""
	}
	return l.suspensionOf(hops[0])
}

// suspensionOf returns the key of an operator's suspension of a next hop, or "".
func (l *locator) suspensionOf(hop string) string {
	if l.sitesByHop == nil {
		l.sitesByHop = map[string][]*site.Site{}
		for _, s := range l.sites.All() {
			key := netutil.NextHopKey(s.Key())
			l.sitesByHop[key] = append(l.sitesByHop[key], s)
		}
	}
	key, known := l.hopSuspensions[hop]
	if !known {
		key = l.suspensions.HopSuspensionKey(hop, l.sitesByHop[hop])
		l.hopSuspensions[hop] = key
	}
	return key
}

// Routes returns the result of route.Table.Routes for the current routers.
func (d *Deliverer) Routes() map[string][]string { return d.rules.Load().Router.Routes() }

// SuspendedHops returns the keys of the configured next hops that operators have suspended, and those among them for
// which a router has no other upstream. It reads no message.
func (d *Deliverer) SuspendedHops() (all, blocking []string) {
	if !d.suspensions.HasSuspensions() {
		return nil, nil
	}
	l := d.newLocator()
	for _, hops := range l.router.Routes() {
		if l.suspensionOfAll(hops) != "" {
			blocking = append(blocking, hops...)
		}
		all = append(all, hops...)
	}
	for _, s := range d.sites.All() { // the hosts may come from a table or a routing override
		if s.HasConfiguredHosts() {
			all = append(all, netutil.NextHopKey(s.Key()))
		}
	}
	all = slices.DeleteFunc(all, func(hop string) bool { return l.suspensionOf(hop) == "" })
	slices.Sort(all)
	slices.Sort(blocking)
	return slices.Compact(all), slices.Compact(blocking)
}

const (
	// mxHopTTL is how long a domain's next hop is remembered, and noMXHopTTL how long the lack of one, or a failure, is.
	mxHopTTL   = time.Hour
	noMXHopTTL = time.Minute
	// unknownHop stands for the next hop of a domain whose lookup has failed. It is not a valid key.
	unknownHop = "?"
	// maxMXHops limits the cache, which is cleared when it is full.
	maxMXHops = 100_000
)

// mxHopCache holds the next hops to which domains were last routed by MX, so that counting queued mail rarely needs the
// DNS. It is safe for concurrent use.
type mxHopCache struct {
	mu      sync.Mutex
	entries map[site.Origin]mxHop
}

// mxHop is an entry of an mxHopCache.
type mxHop struct {
	key     string
	expires time.Time
}

// get returns a domain's next hop, which is "" if it has none, or unknownHop.
func (c *mxHopCache) get(o site.Origin, now time.Time) (hop string, known bool) {
	o.Domain = mail.Fold(o.Domain)
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[o]
	return entry.key, now.Before(entry.expires)
}

// set records a domain's next hop.
func (c *mxHopCache) set(o site.Origin, hop string, now time.Time) {
	o.Domain = strings.Clone(mail.Fold(o.Domain))
	entry := mxHop{hop, now.Add(mxHopTTL)}
	if hop == "" || hop == unknownHop {
		entry.expires = now.Add(noMXHopTTL)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxMXHops {
		c.entries = map[site.Origin]mxHop{}
	}
	c.entries[o] = entry
}

// reset empties the cache.
func (c *mxHopCache) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}
