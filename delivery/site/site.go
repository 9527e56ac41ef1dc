package site

import (
	"crypto/tls"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/delivery/smtpc"
	"quorumta/delivery/transport"
	"quorumta/delivery/warmup"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Options say how sites are treated. Each zero means the default.
type Options struct {
	SMTP smtpc.Options
	// TLS holds the roots that WebPKI goes by; nil means the system's.
	TLS *tls.Config
	// Concurrency is the most connections to one site; 20. NamedConcurrency is
	// that to one whose hosts the operator has named; 60: those are our own, and
	// everything may go there.
	Concurrency, NamedConcurrency int
	// Initial is how many connections a site gets before it has taken a
	// message; 5.
	Initial int
	// ConnectTimeout is for one address; 30 s.
	ConnectTimeout time.Duration
	// Stagger is how long an address has before the next one of the host is
	// tried beside it (RFC 8305, section 5); 250 ms.
	Stagger time.Duration
	// Suspend is how long a site rests after its first failure; 5 s. It
	// doubles with each further one, up to SuspendMost; 5 min.
	Suspend, SuspendMost time.Duration
	// Permit is what this node holds of a limit under a key that the cluster
	// shares: so many connections, 0 for any, and rates. nil: this node is alone.
	Permit func(key string, connections int) Permit
	// Tokens are for logins by OAuth; nil: there are none.
	Tokens Tokens
	// WarmUp knows how much new addresses may send; nil: as much as others.
	WarmUp *warmup.Tracker
	// Dial makes connections; TCP.
	Dial egress.Dialer
	// Now is the clock; time.Now.
	Now func() time.Time
	// Tracer makes the spans connect and tls; none.
	Tracer trace.Tracer
}

func (o Options) filled() Options {
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	if o.Concurrency == 0 {
		o.Concurrency = 20
	}
	if o.NamedConcurrency == 0 {
		o.NamedConcurrency = 60
	}
	if o.Initial == 0 {
		o.Initial = min(5, o.Concurrency)
	}
	set(&o.ConnectTimeout, 30*time.Second)
	set(&o.Stagger, 250*time.Millisecond)
	set(&o.Suspend, 5*time.Second)
	set(&o.SuspendMost, 5*time.Minute)
	if o.Dial == nil {
		o.Dial = dialTCP
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Tracer == nil {
		o.Tracer = noop.NewTracerProvider().Tracer("")
	}
	return o
}

// Failure says why a site could not be used: what failed last, at which host.
type Failure struct {
	Kind event.ErrorKind
	Host string
	IP   string
	// Reply is the host's, or one of our own words with Code 0.
	Reply mail.Reply
	// Final: no host can do what the sender demands of all of them (RFC 8689,
	// section 4.2.1). To wait changes nothing.
	Final bool
	// Demand: the host is not good enough for what the domain or the sender
	// demands, which says nothing of it for other mail.
	Demand bool
	// Alone: the site's other hosts were not tried, so it says nothing of them.
	Alone bool
}

// Set is all sites of a process; safe for concurrent use.
type Set struct {
	o      Options
	health *health
	// sessions are those of TLS, of all sites.
	sessions tls.ClientSessionCache
	// transports are those of the configuration, by name.
	transports atomic.Pointer[map[string]Transport]
	rules      atomic.Pointer[rules]
	mu         sync.Mutex
	sites      map[string]*Site
	// tidy is how many sites there are when some are forgotten next.
	tidy    int
	allowed map[string]*allowance
	began   time.Time
}

// New makes an empty set.
func New(o Options) *Set {
	o = o.filled()
	s := &Set{
		o: o, health: newHealth(o), sessions: tls.NewLRUClientSessionCache(mostResumable),
		sites: map[string]*Site{}, allowed: map[string]*allowance{}, began: o.Now(),
	}
	s.SetTransports(nil)
	s.rules.Store(&rules{known: providers.Default()})
	return s
}

// Transport is how mail goes that names it.
type Transport struct {
	// Verifies has Takes ask Local, whose connections are LMTP sessions then.
	Verifies bool
	// Local opens what carries messages; nil where mail goes to the target's
	// hosts.
	Local transport.Opener
	// SMTP is how sessions with the target's hosts speak.
	SMTP smtpc.Options
	// Egress is how mail leaves for them; nil leaves it to the system.
	Egress *egress.Settings
	// Recipients is the most that a delivery by it has; 0: no bound.
	Recipients int
}

// SetTransports exchanges the transports of the configuration; "smtp" need not
// be among them. What is open goes on as it began.
func (s *Set) SetTransports(list map[string]Transport) { s.transports.Store(&list) }

// transport is how mail of a target goes; false where the configuration does not
// know it any more.
func (s *Set) transport(t route.Target) (Transport, bool) {
	how, ok := (*s.transports.Load())[t.Transport]
	if !ok && len(t.Hosts) > 0 {
		return Transport{SMTP: s.o.SMTP}, true
	}
	return how, ok
}

// Origin is by what mail comes to a site: rules may ask.
type Origin struct{ Router, Domain string }

// Site is the site of a target, whose hosts it takes over: addresses change.
func (s *Set) Site(t route.Target) *Site { return s.Reach(t, Origin{}) }

// Reach is Site for mail of an origin.
func (s *Set) Reach(t route.Target, origin Origin) *Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.sites[t.Key]
	if found == nil {
		s.forgetLocked()
		found = &Site{set: s, key: t.Key, limit: s.o.Initial, outage: outage{back: s.began}}
		s.sites[t.Key] = found
	}
	found.update(t, origin)
	return found
}

// All are the sites that are remembered, in no order.
func (s *Set) All() []*Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.sites))
}

// mostSites is how many sites are remembered before those without a
// connection or a bad experience are forgotten.
const mostSites = 4096

func (s *Set) forgetLocked() {
	if len(s.sites) < max(mostSites, s.tidy) {
		return
	}
	now := s.o.Now()
	for key, x := range s.sites {
		if x.forgettable(now) {
			delete(s.sites, key)
			delete(s.allowed, providerKey(key))
		}
	}
	s.tidy = 2 * len(s.sites) // where many have failed each new one must not look at all
}

// Site is one of them; safe for concurrent use.
type Site struct {
	set *Set
	key string

	mu     sync.Mutex
	target route.Target
	// limit is how many connections it may have, being the number that
	// Begin has given and End has not taken back; open of them have got
	// through.
	limit, active, open int
	// begun is when Begin last said yes.
	begun time.Time
	// growAfter: the limit stays as it is until then.
	growAfter time.Time
	outage
	slowness
	standing

	// allow is what the operator allows, nil where he says nothing, by the rules
	// judged; begins are the allowances that have counted each connection, in
	// the order of Begin.
	allow  atomic.Pointer[allowances]
	judged *rules
	begins []*allowances
}

// outage is what a site knows of its failures.
type outage struct {
	// failures in a row since the last connection got through; no connection
	// before until.
	failures int
	since    time.Time // the first of them
	until    time.Time
	last     Failure
	// missed: no host could be reached the last time. back is when a connection got
	// through after that. Before the first, it is when this process began.
	missed bool
	back   time.Time
	// reached: a connection got through, and none has failed since.
	reached bool
}

// Key is the target's.
func (s *Site) Key() string { return s.key }

func (s *Site) update(t route.Target, origin Origin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.target = t
	s.judgeLocked(origin)
}

// familiar is by how much the limit of a site has grown that gets mail often.
const familiar = 3

// forgettable: nobody uses it, and it has nothing to teach. That a site which gets
// mail often was reached of late is worth to know while very many others fail.
func (s *Site) forgettable(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := now.Add(-s.set.o.SuspendMost)
	return s.active == 0 && s.restsLocked().Before(before) && (s.limit < s.set.o.Initial+familiar || s.begun.Before(before))
}

// probeWait is how long a probe of a site that was silent may hang until
// another one starts beside it: by then the site may be back.
const probeWait = 30 * time.Second

// Begin asks for the right to one connection; End gives it back. A suspended
// site, and one that has as many as it gets, says no.
func (s *Site) Begin() bool { return s.begin(false) }

// begin is Begin. A probe may be made while the site rests, and beside one connection that may hang.
func (s *Site) begin(probe bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	limit := s.limit
	if probe {
		limit = 2
	} else if s.failures+s.refusals > 0 {
		limit = 1 // the probe
		if now.Sub(s.begun) >= probeWait {
			limit = min(s.active+1, s.set.o.Initial) // it hangs: another one
		}
	}
	allow := s.allow.Load()
	if allow != nil {
		allow.want()
	}
	if s.active >= limit || !probe && now.Before(s.restsLocked()) {
		return false
	}
	if allow != nil {
		if !allow.begin(limit, now) {
			s.limited.Store(true)
			return false
		}
		s.begins = append(s.begins, allow)
	}
	s.active++
	if !probe {
		s.begun = now
	}
	return true
}

// End gives back what Begin gave, after the connection has been left.
func (s *Site) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	if n := len(s.begins); n > 0 {
		s.begins[n-1].end()
		s.begins = s.begins[:n-1]
	}
}

// mostLocked is how many connections it may ever get without a rule.
func (s *Site) mostLocked() int {
	if s.target.Named {
		return s.set.o.NamedConcurrency
	}
	return s.set.o.Concurrency
}

// left notes that an open connection has ended.
func (s *Site) left() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
}

// connected notes that a connection got through.
func (s *Site) connected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open++
	s.opened++
	if s.missed {
		s.back, s.missed = s.set.o.Now(), false
	}
	s.failures, s.until, s.reached = 0, time.Time{}, true
}

// Reached reports whether the last connection got through: where there was none
// yet, or it failed, the next one may hang for as long as ConnectTimeout.
func (s *Site) Reached() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reached
}

// Back is since when the site has been well, as far as is known: the first connection after
// one that failed, or when this process began. What is older is a backlog. While the site is away
// it is the second that has just begun.
func (s *Site) Back() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.missed {
		return s.set.o.Now().Truncate(time.Second)
	}
	return s.back
}

// Refused notes that a connection could not be made, or was of no use. While
// others are open it is only one too many: the site gets no more than it has,
// for a minute, and is not suspended. suspended tells the two apart.
func (s *Site) Refused(f Failure) (suspended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	s.last = f
	if s.open > 0 {
		s.fewerLocked(s.open + 1)
		return false
	}
	if s.active > 1 && s.Match(f.Reply).Do == providers.FewerConnections { // others are being made
		s.fewerLocked(s.active)
		if end := now.Add(closing); end.After(s.until) {
			s.until = end
		}
		return false
	}
	if now.Before(s.until) { // one of several that started together
		return true
	}
	if s.failures+s.refusals == 0 {
		s.since = now
	}
	s.until = now.Add(backoff(s.failures, s.set.o.Suspend, s.set.o.SuspendMost))
	s.failures++
	s.limit, s.reached = s.set.o.Initial, false
	if s.Match(f.Reply).Do != providers.FewerConnections {
		s.refused = 0 // what it refused beside open connections was the beginning of this outage
	}
	return true
}

// Wanted ends the rest after failures at a time at which a retry rule wants the site tried again.
func (s *Site) Wanted(next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if next.Before(s.until) && next.After(s.set.o.Now()) {
		s.until = next
	}
}

// Suspended tells until when nobody may connect, and why.
func (s *Site) Suspended() (until time.Time, why Failure, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until = s.restsLocked()
	return until, s.last, s.set.o.Now().Before(until)
}

// Failing reports whether the last connection failed and none is open, or the site has
// said that we are too fast: it is suspended, or being probed.
func (s *Site) Failing() (why Failure, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last, s.failures+s.refusals > 0
}

// FailingSince is when a site that fails began to; false for one that does not.
func (s *Site) FailingSince() (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.since, s.failures+s.refusals > 0
}

// backoff is first doubled n times, at most most, give or take a tenth so that
// nodes do not knock together.
func backoff(n int, first, most time.Duration) time.Duration {
	d := most
	if n < 16 {
		d = min(most, first<<n)
	}
	return d - d/10 + rand.N(d/5+1)
}
