package site

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/permits"
)

// Permit is this node's leased share of a cluster-wide limit. Its methods are called concurrently and under a
// lock, and must not block.
type Permit interface {
	// MayOpenConnection reports whether another connection may be opened in addition to the active ones. wanted is
	// how many the destination would accept.
	MayOpenConnection(active, wanted int) bool
	// Covers reports whether this many connections may stay open.
	Covers(active int) bool
	// ConnectionClosed reports the number of remaining connections. sated means that no more mail is waiting.
	ConnectionClosed(active int, satisfied bool)
	// RateShare returns this node's share of the rate limits and the maximum number of nodes sharing them.
	RateShare() (share float64, nodes int)
	// SetDemand reports what is waiting on this node.
	SetDemand(permits.Demand)
	// IsContended reports whether other nodes are waiting for a connection.
	IsContended() bool
	// CurrentGrant returns the grant without asking for a share.
	CurrentGrant() (permits.Grant, time.Time)
}

// rules is an immutable snapshot of the operator's limits, the provider profiles and adaptive throttling.
type rules struct {
	findRules limit.Rules
	profiles  *providers.Table
	throttles ThrottlingSource
	// generation identifies the snapshot. A pointer to it would keep the lookup tables of its conditions in memory.
	generation uint64
}

// ThrottlingSource returns the adaptive throttling state for a destination key or place key.
type ThrottlingSource func(key string) limit.Throttling

// SetRules replaces the operator's limits; find may be nil. A destination picks them up the next time mail is
// routed to it.
func (s *Set) SetRules(find limit.Rules) {
	s.updateRules(func(r *rules) { r.findRules = find })
}

// SetProviderProfiles replaces the provider profiles. Their limits take effect as for SetRules.
func (s *Set) SetProviderProfiles(table *providers.Table) {
	s.updateRules(func(r *rules) { r.profiles = table })
	for _, one := range s.All() {
		if old := one.matcher.Load(); old.table != table { // an idle destination must not keep the old table in memory
			one.matcher.CompareAndSwap(old, &replyMatcher{
				table: table, provider: old.provider, configured: old.configured, scaled: old.scaled, login: old.login,
			})
		}
	}
}

// ProviderProfiles returns the provider profiles.
func (s *Set) ProviderProfiles() *providers.Table { return s.rules.Load().profiles }

// SetThrottling replaces the source of adaptive throttling state, which may be nil. It takes effect as for
// SetRules.
func (s *Set) SetThrottling(throttles ThrottlingSource) {
	s.updateRules(func(r *rules) { r.throttles = throttles })
}

// updateRules applies f to a copy of the rules and publishes the copy.
func (s *Set) updateRules(f func(*rules)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := *s.rules.Load()
	f(&changed)
	changed.generation++
	s.rules.Store(&changed)
}

// throttleRule returns the adaptive throttling state for a destination key or place key.
func (r *rules) throttleRule(key string) limit.Throttling {
	if r.throttles == nil {
		return limit.Throttling{}
	}
	return r.throttles(key)
}

// limiter enforces one rule for a destination or a source address. All destinations with the same key share
// it.
type limiter struct {
	grant atomic.Pointer[limitGrant]
	pace  limit.RateLimiter
	// pacedAt is the Unix time, in nanoseconds, until which mail has last waited for the rates.
	pacedAt atomic.Int64
	// takesTurns is set if the limit is that of a destination, and not of a source address.
	takesTurns bool

	mu     sync.Mutex
	active int // open connections
	// usedAt is when a connection was last closed.
	usedAt time.Time
	// demands holds the destinations that have mail waiting. contenders lists those in line for a connection.
	demands    map[*Site]permits.Demand
	contenders []contender
}

// limitGrant is a rule and this node's permit for it. permit is nil if the rule is not shared or there is no
// cluster.
type limitGrant struct {
	rule   *limit.Rule
	permit Permit
}

// limiters is the list of limiters that apply to one destination.
type limiters []*limiter

// resolveLimitsLocked selects the destination's limiters and provider profile, once per version of the rules.
// The caller must also hold the Set's lock.
func (s *Site) resolveLimitsLocked(origin Origin) {
	current := s.set.rules.Load()
	if current.generation == s.resolvedFrom {
		return
	}
	s.resolvedFrom = current.generation
	dest := DestinationOf(s.target, origin)
	var siteRule, addressRule *limit.Rule
	if current.findRules != nil {
		siteRule, addressRule = current.findRules(dest)
	}
	key := "site/" + dest.Key
	throttle := current.throttleRule(s.key)
	matcher := &replyMatcher{
		table: current.profiles, provider: current.profiles.ProviderOf(dest.Hosts...), configured: s.target.Configured && len(s.target.Hosts) > 0,
	}
	if egressSettings := s.target.Egress; egressSettings != nil && egressSettings.Login != nil {
		matcher.login = egressSettings.Login.User
	}
	if siteRule == nil { // an operator's rule replaces all limits of the provider profile
		siteRule = ProviderRule(matcher.provider, s.target, throttle.Scale)
		if siteRule != nil {
			key = providerKey(s.key)
			matcher.scaled = true
		}
	}
	s.matcher.Store(matcher)
	if throttle.Connections > 0 || throttle.Factor > 0 {
		if siteRule == nil {
			siteRule = &limit.Rule{}
		}
		siteRule = siteRule.Throttled(throttle.Connections, throttle.Factor, s.maxConcurrencyLocked())
	}
	var found limiters
	if siteRule != nil {
		found = append(found, s.set.limiterLocked(key, siteRule))
	}
	if addressRule != nil && dest.Address != "" {
		found = append(found, s.set.limiterLocked(addressPrefix+dest.Address, addressRule))
	}
	s.limiters.Store(&found)
	if len(found) == 0 {
		s.limiters.Store(nil)
	}
}

// DestinationOf returns the attributes of a target that limit rules match on.
func DestinationOf(t route.Target, origin Origin) limit.Destination {
	// Destinations that differ only in TLS policy reach the same hosts, so they share limits.
	key := strings.TrimSuffix(t.Key, policyOf(t).KeySuffix(hostNames(t.Hosts)))
	dest := limit.Destination{Key: key, Hosts: hostNames(t.Hosts), Router: origin.Router, Domain: origin.Domain}
	if cfg := t.Egress; cfg != nil {
		dest.Key = strings.TrimSuffix(key, cfg.Key)
		dest.Address = sourceAddress(t)
	}
	return dest
}

// sourceAddress returns the target's source IP address, or "" if the system chooses it.
func sourceAddress(t route.Target) string {
	switch cfg := t.Egress; {
	case cfg == nil:
		return ""
	case cfg.Source4.IsValid():
		return cfg.Source4.String()
	case cfg.Source6.IsValid():
		return cfg.Source6.String()
	}
	return ""
}

// addressPrefix starts the key of a source address's limiter.
const addressPrefix = "address/"

// limiterLocked returns the limiter for key, creating it if necessary, and sets its rule.
func (s *Set) limiterLocked(key string, rule *limit.Rule) *limiter {
	a := s.limiters[key]
	if a == nil {
		a = &limiter{takesTurns: !strings.HasPrefix(key, addressPrefix)}
		s.limiters[key] = a
	}
	t := &limitGrant{rule: rule}
	if rule.IsShared() && s.o.Permit != nil {
		t.permit = s.o.Permit(key, rule.Connections)
	}
	a.grant.Store(t)
	return a
}

// hostNames returns the names of hosts, omitting consecutive duplicates.
func hostNames(hosts []route.Host) []string {
	var list []string
	for i, h := range hosts {
		if i == 0 || h.Name != hosts[i-1].Name {
			list = append(list, h.Name)
		}
	}
	return list
}

// maxStartDelay is the longest rate limit wait for which a new connection is still opened.
const maxStartDelay = 250 * time.Millisecond

// signalDemand tells the permits that mail is waiting. Shares without demand go to other nodes.
func (l limiters) signalDemand() {
	for _, a := range l {
		if t := a.grant.Load(); t.rule.HasRateLimit() {
			t.rateShare()
		}
	}
}

// acquireConnection takes a connection slot from every limiter, or from none, and reports success. wanted is
// how many connections the destination s would accept. The caller must hold the lock of s.
func (l limiters) acquireConnection(s *Site, wanted int, now time.Time) bool {
	for _, a := range l {
		if t := a.grant.Load(); t.rule.HasRateLimit() && !a.pace.Ready(t.rule, t.rateShare(), now, maxStartDelay) {
			a.pacedAt.Store(now.UnixNano())
			a.mu.Lock()
			a.contendLocked(s, now)
			a.mu.Unlock()
			return false
		}
	}
	for i, a := range l {
		if !a.acquireConnection(s, wanted, now) {
			l[:i].releaseConnection(now)
			return false
		}
	}
	return true
}

// acquireConnection takes a connection slot for s, unless none is free or another destination has waited longer.
func (l *limiter) acquireConnection(s *Site, wanted int, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.firstContenderLocked(now)
	if (first == nil || first.site == s) && l.takeSlotLocked(wanted) {
		if first != nil {
			l.contenders = slices.Delete(l.contenders, 0, 1)
		}
		return true
	}
	l.contendLocked(s, now)
	return false
}

// takeSlotLocked takes a connection slot if the rule and the permit allow it.
func (l *limiter) takeSlotLocked(wanted int) bool {
	grant := l.grant.Load()
	for _, maximum := range []int{grant.rule.PerNode, grant.rule.Connections} {
		if maximum > 0 && l.active >= maximum {
			return false
		}
		if maximum > 0 {
			wanted = min(wanted, maximum)
		}
	}
	if grant.permit != nil && !grant.permit.MayOpenConnection(l.active, wanted) {
		return false
	}
	l.active++
	return true
}

// releaseConnection returns a connection slot to every limiter.
func (l limiters) releaseConnection(now time.Time) {
	for _, a := range l {
		a.mu.Lock()
		a.active--
		a.usedAt = now
		if t := a.grant.Load(); t.permit != nil {
			t.permit.ConnectionClosed(a.active, false)
		}
		a.mu.Unlock()
	}
}

// ClearDemand reports that no more mail is waiting for the destination, so that other nodes can use its share of
// cluster-wide limits immediately.
func (s *Site) ClearDemand() {
	l := s.limiters.Load()
	if l == nil {
		return
	}
	for _, a := range *l {
		a.mu.Lock()
		if t := a.grant.Load(); t.permit != nil {
			t.permit.ConnectionClosed(a.active, true)
		}
		a.mu.Unlock()
	}
}

// mayKeepConnections reports whether the permit still covers the open connections.
func (l *limiter) mayKeepConnections(t *limitGrant) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return t.permit == nil || t.rule.Connections == 0 || t.permit.Covers(l.active)
}

// rateShare returns this node's share of the rate limits.
func (t *limitGrant) rateShare() limit.NodeShare {
	if t.permit == nil {
		return limit.NodeShare{Share: 1, Nodes: 1}
	}
	share, nodes := t.permit.RateShare()
	return limit.NodeShare{Share: share, Nodes: max(nodes, 1)}
}

// ReserveRate reserves rate limit capacity for one message with the given number of recipients and returns how long to
// wait before sending. It returns false if the wait would exceed timeout, the destination is throttling us, or the node
// holds too many connections. The job then keeps waiting without a connection.
func (s *Site) ReserveRate(recipients int, timeout time.Duration) (wait time.Duration, ok bool) {
	if s.isPaused() {
		return 0, false
	}
	l := s.limiters.Load()
	if l == nil {
		return 0, true
	}
	now := s.set.o.Now()
	for i, a := range *l {
		w, ok := a.take(recipients, now, timeout)
		if !ok || w > 0 {
			s.limited.Store(true)
		}
		if !ok {
			(*l)[:i].release(recipients)
			return 0, false
		}
		wait = max(wait, w)
	}
	return wait, true
}

// take is Site.ReserveRate for a single limiter.
func (l *limiter) take(recipients int, now time.Time, timeout time.Duration) (time.Duration, bool) {
	t := l.grant.Load()
	if !l.mayKeepConnections(t) {
		return 0, false
	}
	if !t.rule.HasRateLimit() {
		return 0, true
	}
	wait, ok := l.pace.Reserve(t.rule, t.rateShare(), recipients, now, timeout)
	if !ok || wait > 0 {
		l.pacedAt.Store(now.Add(wait).UnixNano())
	}
	return wait, ok
}

// AwaitRate waits for the pacer, calls ReserveRate and sleeps for the returned duration. It returns false, with nothing
// reserved, if either wait would exceed timeout, ReserveRate fails or ctx is canceled.
func (s *Site) AwaitRate(ctx context.Context, recipients int, timeout time.Duration) bool {
	if !s.awaitPace(ctx, timeout) {
		return false
	}
	wait, ok := s.ReserveRate(recipients, timeout)
	if !ok {
		s.ReleasePace()
	}
	if !ok || wait == 0 {
		return ok
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		s.ReleaseRate(recipients)
		return false
	}
}

// ReleaseRate releases the capacity that ReserveRate reserved for a message that was not sent.
func (s *Site) ReleaseRate(recipients int) {
	s.ReleasePace()
	if l := s.limiters.Load(); l != nil {
		l.release(recipients)
	}
}

// release returns the rate capacity of one message to every limiter.
func (l limiters) release(recipients int) {
	for _, a := range l {
		if t := a.grant.Load(); t.rule.HasRateLimit() {
			a.pace.Release(t.rule, recipients)
		}
	}
}

// MatchPattern returns the first operator-defined pattern that matches a reply and the name of its rule, or nil.
func (s *Site) MatchPattern(r mail.Reply) (pattern *limit.Pattern, rule string) {
	l := s.limiters.Load()
	if l == nil {
		return nil, ""
	}
	for _, a := range *l {
		t := a.grant.Load()
		if p := limit.MatchPattern(t.rule.Patterns, r); p != nil {
			return p, t.rule.Name
		}
	}
	return nil, ""
}

// BaseKey returns the destination's key without the egress and TLS policy parts.
func (s *Site) BaseKey() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return DestinationOf(s.target, Origin{}).Key
}

// Names returns the destination's key and the names of its hosts, first alone and then as host:port.
func (s *Site) Names() (key string, hosts []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hosts = hostNames(s.target.Hosts)
	for _, h := range s.target.Hosts {
		hosts = append(hosts, net.JoinHostPort(h.Name, strconv.Itoa(int(h.Port))))
	}
	return s.key, hosts
}

// contendedIdleTimeout is the idle timeout under a cluster-wide connection limit, where another node may be waiting for
// the slot.
const contendedIdleTimeout = 250 * time.Millisecond

// IdleTimeout returns how long a connection may wait for the next message, capped at upper.
func (s *Site) IdleTimeout(maximum time.Duration) time.Duration {
	if s.othersMayBeWaiting() {
		maximum = min(maximum, contendedIdleTimeout)
	}
	if l := s.limiters.Load(); l != nil {
		for _, a := range *l {
			if t := a.grant.Load(); t.permit != nil && t.rule.Connections > 0 {
				maximum = min(maximum, contendedIdleTimeout)
				if t.permit.IsContended() {
					return 0
				}
			}
		}
	}
	return maximum
}

// MaxMessages returns the maximum number of messages per connection, capped at upper.
func (s *Site) MaxMessages(maximum int) int {
	return s.lowestLimit(maximum, func(r *limit.Rule) int { return r.MessagesPerConnection })
}

// MaxRecipients returns the maximum number of recipients per transaction, capped at upper.
func (s *Site) MaxRecipients(maximum int) int {
	s.mu.Lock()
	target := s.target
	s.mu.Unlock()
	maximum = s.AcceptedRecipients(maximum)
	if settings, ok := s.set.transport(target); ok && settings.MaxRecipients > 0 {
		maximum = min(maximum, settings.MaxRecipients)
	}
	return s.lowestLimit(maximum, func(r *limit.Rule) int { return r.RecipientsPerMessage })
}

// lowestLimit returns the minimum of upper and the positive values of field across the destination's rules.
func (s *Site) lowestLimit(maximum int, field func(*limit.Rule) int) int {
	if l := s.limiters.Load(); l != nil {
		for _, a := range *l {
			if n := field(a.grant.Load().rule); n > 0 {
				maximum = min(maximum, n)
			}
		}
	}
	return maximum
}
