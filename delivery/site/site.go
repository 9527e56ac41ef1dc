package site

import (
	"crypto/tls"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/delivery/uplink"
	"quorumta/internal/textfile"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/permits"
	"quorumta/telemetry/transcript"
)

// Options configures a Set. A zero field selects the default.
type Options struct {
	SMTP smtpclient.Options
	// TLS holds the trusted roots for WebPKI verification. It defaults to the system roots.
	TLS *tls.Config
	// Concurrency is the maximum number of connections per destination (default 20). ConfiguredConcurrency applies
	// instead to hosts configured by the operator (default 60), which are our own and may receive all mail.
	Concurrency, ConfiguredConcurrency int
	// InitialConcurrency is the connection limit before a destination has accepted a message (default 5).
	InitialConcurrency int
	// ConnectTimeout applies per address (default 30 s).
	ConnectTimeout time.Duration
	// DialStagger is the delay before the host's next address is dialed in parallel (RFC 8305, section 5; default
	// 250 ms).
	DialStagger time.Duration
	// InitialBackoff is the backoff after the first failure (default 5 s). It doubles with each further failure, up
	// to MaxBackoff (default 5 min).
	InitialBackoff, MaxBackoff time.Duration
	// PlaintextAfter is how long a message waits for failed TLS handshakes to recover before opportunistic TLS
	// falls back to plaintext (default 5 min, like Postfix).
	PlaintextAfter time.Duration
	// Permit returns this node's share of the cluster-wide limit under key. connections is the connection
	// limit, or 0 for none. Permit is nil on a standalone node.
	Permit func(key string, connections int) Permit
	// Tokens supplies OAuth tokens for authentication. It may be nil.
	Tokens Tokens
	// Logins limits failed logins. All sets of a process should share it. It defaults to a new budget.
	Logins *limit.LoginBudget
	// LoginPurpose says why the set logs in. It defaults to mail that is waiting.
	LoginPurpose limit.Purpose
	// WarmUp limits the volume of IP addresses being warmed up. If nil, they are not limited.
	WarmUp *limit.WarmUpTracker
	// Transcripts, if not nil, receives the dialogues that operators capture.
	Transcripts *transcript.Recorder
	// Dial opens connections. It defaults to plain TCP.
	Dial egress.Dialer
	// Now defaults to time.Now.
	Now func() time.Time
}

// withDefaults returns o with its unset fields set to the defaults.
func (o Options) withDefaults() Options {
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	if o.Concurrency == 0 {
		o.Concurrency = 20
	}
	if o.ConfiguredConcurrency == 0 {
		o.ConfiguredConcurrency = 60
	}
	if o.InitialConcurrency == 0 {
		o.InitialConcurrency = min(5, o.Concurrency)
	}
	set(&o.ConnectTimeout, 30*time.Second)
	set(&o.DialStagger, 250*time.Millisecond)
	set(&o.InitialBackoff, 5*time.Second)
	set(&o.MaxBackoff, 5*time.Minute)
	set(&o.PlaintextAfter, 5*time.Minute)
	if o.Logins == nil {
		o.Logins = limit.NewLoginBudget()
	}
	if o.Dial == nil {
		o.Dial = dialTCP
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// Failure describes why a destination could not be used: the last error and its host.
type Failure struct {
	Kind event.ErrorKind
	Host string
	IP   string
	// Reply is the host's reply, or a locally generated one with Code 0.
	Reply mail.Reply
	// Final means that no host can meet the sender's TLS requirement (RFC 8689, section 4.2.1), so retrying is
	// pointless.
	Final bool
	// ViolatesTLSPolicy means that the host does not meet the TLS policy of the domain or sender. It may still work for
	// other mail.
	ViolatesTLSPolicy bool
	// OtherHostsUntried means that the destination's other hosts were not tried.
	OtherHostsUntried bool
}

// Set holds all destinations of a process. It is safe for concurrent use.
type Set struct {
	o      Options
	health *health
	link   uplink.Link
	// sessions is the TLS session cache for all destinations.
	sessions tls.ClientSessionCache
	// systemRoots is shared with the sets of trials.
	systemRoots *textfile.SystemRoots
	// transports holds the configured transports by name.
	transports atomic.Pointer[map[string]Transport]
	rules      atomic.Pointer[rules]
	mu         sync.Mutex
	sites      map[string]*Site
	byName     nameIndex
	// evictAt is the number of destinations at which the next eviction runs, and evictedAt the time of the last.
	evictAt   int
	evictedAt time.Time
	limiters  map[string]*limiter
	startedAt time.Time
	// backoffs maps the AddressKey of an address being warmed up to the *Site at which it last backed off.
	backoffs sync.Map
	// delegations finds the causes in the records. watch is the function that Watch has set.
	delegations *delegation.Table
	watch       func(*Site)
	// breakerOpened is the channel that BreakerOpened returns.
	breakerOpened chan struct{}
	// diagnostic is set if this is the private set of a Diagnostic, and parent is then the set that has made it.
	diagnostic *Diagnostic
	parent     *Set
}

// New returns an empty Set.
func New(o Options) *Set {
	o = o.withDefaults()
	s := &Set{
		o: o, health: newHealth(o), sessions: tls.NewLRUClientSessionCache(maxTLSSessions), systemRoots: new(textfile.SystemRoots),
		sites: map[string]*Site{}, byName: nameIndex{}, limiters: map[string]*limiter{}, startedAt: o.Now(), breakerOpened: make(chan struct{}, 1),
	}
	s.delegations = &delegation.Table{Now: o.Now, Log: slog.Default(), CausesAt: s.causesAt, All: s.allCauses}
	s.watch = s.signalBreakerOpened
	s.SetTransports(nil)
	s.rules.Store(&rules{profiles: providers.Default(), generation: 1})
	return s
}

// Transport describes how a configured transport delivers mail.
type Transport struct {
	// CanVerify means that Local opens LMTP sessions, which VerifyRecipient can use to verify recipients.
	CanVerify bool
	// Local opens connections for a transport without hosts. If nil, mail goes to the target's hosts.
	Local transport.Opener
	// SMTP configures sessions with the target's hosts.
	SMTP smtpclient.Options
	// Egress holds the egress settings. If nil, the system defaults apply.
	Egress *egress.Settings
	// MaxRecipients is the maximum number of recipients per delivery, or 0 for no limit.
	MaxRecipients int
}

// SetTransports replaces the configured transports. "smtp" need not be among them. Open connections are not
// affected.
func (s *Set) SetTransports(list map[string]Transport) { s.transports.Store(&list) }

// transport returns the transport of a target. A target with hosts falls back to plain SMTP; for others it
// returns false if the transport is no longer configured.
func (s *Set) transport(t route.Target) (Transport, bool) {
	settings, ok := (*s.transports.Load())[t.Transport]
	if !ok && len(t.Hosts) > 0 {
		return Transport{SMTP: s.o.SMTP}, true
	}
	return settings, ok
}

// Origin is the router and recipient domain that led to a destination. Limit rules can match on it.
type Origin struct{ Router, Domain string }

// Site returns the destination for t, creating it if necessary, and updates its hosts because addresses
// change.
// origin is passed to the limit rules.
func (s *Set) Site(t route.Target, origin Origin) *Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.findLocked(t.Key)
	found.routed = true
	found.update(t, origin)
	s.byName.update(found, t.Hosts)
	return found
}

// findLocked returns the destination with a key, creating it if necessary.
func (s *Set) findLocked(key string) *Site {
	s.evictLocked(key)
	found := s.sites[key]
	if found == nil {
		found = &Site{set: s, key: key, limit: s.o.InitialConcurrency, path: s.link.NewPath()}
		found.recoveredAt = s.startedAt
		found.causes = s.delegations.NewCauses(found.requestPoll)
		s.sites[key] = found
	}
	return found
}

// All returns the destinations to which mail has been routed, in no particular order.
func (s *Set) All() []*Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*Site
	for _, one := range s.sites {
		if one.routed {
			list = append(list, one)
		}
	}
	return list
}

// Site is one destination: its hosts, its limits and this node's record of it. It is safe for concurrent use.
type Site struct {
	set *Set
	key string
	// path and scaling tell whether another connection would raise throughput. They have their own locks.
	path    *uplink.Path
	scaling scaling

	// routed is set once mail has been routed here. Until then only the record is in use. Set.mu guards it.
	routed bool
	// indexedNames holds its names in Set.byName. Set.mu guards it.
	indexedNames []string

	mu sync.Mutex
	healthRecord
	target route.Target
	// limit is the current connection limit, active the number of slots granted by AcquireSlot and not yet returned
	// by ReleaseSlot, and open the number of established connections.
	limit, active, open int
	// stalled counts the transactions that have lasted longer than stalledAfter.
	stalled atomic.Int32
	// lastGrant is when AcquireSlot last granted a slot.
	lastGrant time.Time
	// growAfter is the earliest time at which limit may grow.
	growAfter time.Time

	// rejectedAtConns is the connection count at which the destination refused one, or 0. That count may be tried
	// again at the time retryLimitAt.
	rejectedAtConns int
	retryLimitAt    time.Time
	// opened counts all connections ever established.
	opened uint64
	// maxRecipients is the learned limit on recipients per transaction, which applies until maxRecipientsUntil.
	maxRecipients      int
	maxRecipientsUntil time.Time

	// These fields hold the destination's provider profile and track whether its limits are too tight.
	matcher atomic.Pointer[replyMatcher]
	// limited is set if mail has waited for a limit since the time periodStart, and periodAccepted counts the messages
	// accepted since then. Site.mu guards periodStart and periodAccepted.
	limited        atomic.Bool
	periodStart    time.Time
	periodAccepted int

	// limiters holds the limiters, or nil, as resolved from generation resolvedFrom of the rules. charged holds the
	// limiters charged for each slot, in the order of AcquireSlot.
	limiters         atomic.Pointer[limiters]
	resolvedFrom     uint64
	acquiredLimiters []*limiters

	// demand is what the limiters in demandFor were last told. Only SetDemand uses these fields.
	demand    permits.Demand
	demandFor *limiters
	// hasJobs is set while jobs wait in the active queue.
	hasJobs atomic.Bool
}

// Key returns the key of the destination's target.
func (s *Site) Key() string { return s.key }

// update stores the latest target and resolves its limits.
func (s *Site) update(t route.Target, origin Origin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.target = t
	s.target.Egress = t.Egress.WithoutExpressions()
	if t.Configured && s.Breaker() == nil {
		s.breaker.Store(breaker.New(s.set.o.Now, s.requestPoll))
	}
	s.resolveLimitsLocked(origin)
}

// probeWait is how long a connection to a failing destination may hang before another one is started, in case
// the destination has recovered.
const probeWait = 30 * time.Second

// AcquireSlot acquires a connection slot, which ReleaseSlot releases. It returns false if the destination is backing off or
// at its limit.
func (s *Site) AcquireSlot() bool { return s.acquireSlot(false) }

// acquireSlot implements AcquireSlot. A probe ignores the backoff and may run alongside one other connection, which may be
// hanging.
func (s *Site) acquireSlot(probe bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	limit := s.limit
	if probe {
		limit = 2
	} else if s.needsTestLocked() {
		limit = 1 // a single connection tests the destination
		if now.Sub(s.lastGrant) >= probeWait {
			limit = min(s.active+1, s.set.o.InitialConcurrency) // it is hanging, so allow one more
		}
	} else if s.rejectedAtConns == 0 && !now.Before(s.growAfter) {
		// Stalled connections do not count against the adaptive limit.
		limit = max(limit, min(limit+int(s.stalled.Load()), s.maxConcurrencyLocked()))
	}
	limiters := s.limiters.Load()
	if limiters != nil {
		limiters.signalDemand()
	}
	if s.active >= limit || (!probe && (now.Before(s.backoffEndLocked()) || s.isAheadOfPaceLocked(now))) {
		return false
	}
	if limiters != nil {
		if !limiters.acquireConnection(s, limit, now) {
			s.limited.Store(true)
			return false
		}
		s.acquiredLimiters = append(s.acquiredLimiters, limiters)
	}
	s.active++
	if !probe {
		s.lastGrant = now
	}
	return true
}

// ReleaseSlot releases a slot acquired by AcquireSlot, after the connection has been closed.
func (s *Site) ReleaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	if n := len(s.acquiredLimiters); n > 0 {
		s.acquiredLimiters[n-1].releaseConnection(s.set.o.Now())
		s.acquiredLimiters = s.acquiredLimiters[:n-1]
	}
}

// maxConcurrencyLocked returns the destination's connection ceiling before any rule is applied.
func (s *Site) maxConcurrencyLocked() int {
	if s.target.Configured {
		return s.set.o.ConfiguredConcurrency
	}
	return s.set.o.Concurrency
}

// markDisconnected records that an open connection was closed.
func (s *Site) markDisconnected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
}

// markConnected records a successful connection and clears the connection backoff.
func (s *Site) markConnected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open++
	s.opened++
	s.markReachableLocked()
	s.reached = true
}

// markReachableLocked ends an outage in which sessions have failed.
func (s *Site) markReachableLocked() {
	if s.inOutageLocked() {
		s.failedUntil = s.set.o.Now()
	}
	if s.unreachable {
		s.recoveredAt = s.set.o.Now()
		s.unreachable = false
		s.Breaker().RecordReconnection()
	}
	s.failures = 0
	s.backoffUntil = time.Time{}
	s.resumed = false
	s.untested = false
}

// LastConnectSucceeded reports whether the last connection succeeded. If not, or if there was none, the next one may hang
// for ConnectTimeout.
func (s *Site) LastConnectSucceeded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reached
}

// RecoveredAt returns when the destination last recovered from an outage, or when the process started. Older mail is
// backlog. During an outage it returns the start of the current second.
func (s *Site) RecoveredAt() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unreachable {
		return s.set.o.Now().Truncate(time.Second)
	}
	return s.recoveredAt
}

// RecordConnectionFailure records a failed or unusable connection. If other connections work, it only caps the concurrency
// for a minute and returns false. Otherwise it normally starts a backoff and returns true.
func (s *Site) RecordConnectionFailure(f Failure) (suspended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	s.lastFailure = f
	// When a firewall starts to drop packets, the open connections hang until their SMTP timeouts.
	silenced := f.Kind == event.ErrorConnectTimeout && now.Sub(s.history.Delivered) >= s.set.o.ConnectTimeout/2
	if s.open > 0 && (!silenced || s.path.IsCongested()) {
		s.reduceLimitLocked(s.open + 1)
		return false
	}
	tooMany := s.Classify(f.Kind, f.Reply).Action == providers.FewerConnections
	if s.active > 1 && tooMany { // other connections are being opened
		s.reduceLimitLocked(s.active)
		if end := now.Add(closeDelay); end.After(s.backoffUntil) {
			s.backoffUntil = end
		}
		return false
	}
	if now.Before(s.backoffUntil) { // one of several connections that started together
		return true
	}
	if !s.inOutageLocked() {
		s.failingSince = now
	}
	s.backoffUntil = now.Add(backoff(max(s.failures, s.unanswered-1), s.set.o.InitialBackoff, s.set.o.MaxBackoff))
	s.failures++
	s.limit = s.set.o.InitialConcurrency
	s.reached = false
	s.recordBackoffLocked()
	if !tooMany {
		s.rejectedAtConns = 0 // earlier refusals were the start of this outage, not a concurrency limit
	}
	return true
}

// ShortenBackoff shortens the backoff to end at next, the time at which a retry rule wants the destination tried
// again.
func (s *Site) ShortenBackoff(next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if next.Before(s.backoffUntil) && next.After(s.set.o.Now()) {
		s.backoffUntil = next
	}
}

// backoff returns first doubled n times and capped at upper, with 10% jitter so that nodes do not retry in
// step.
func backoff(n int, first, upper time.Duration) time.Duration {
	d := upper
	if n < 16 {
		d = timeutil.Backoff{Min: first, Max: upper}.Delay(n)
	}
	return d - d/10 + rand.N(d/5+1)
}
