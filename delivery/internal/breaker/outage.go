package breaker

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// maxWaiters limits the recipients and domains that a breaker tracks. Others follow their retry schedule.
	maxWaiters    = 50_000
	maxSignatures = 16
	// The interval between trials doubles up to usualTrialInterval, and later is the outage's age divided by
	// trialDivisor. It is longer for mail that each trial offers to other upstreams too.
	minTrialInterval      = 5 * time.Second
	usualTrialInterval    = 15 * time.Second
	upstreamTrialInterval = 30 * time.Second
	maxTrialInterval      = 5 * time.Minute
	trialDivisor          = 10
	// passedOnTTL is how long an outage outlasts its last refusal if another upstream takes the mail.
	passedOnTTL = 15 * time.Minute
	// mistakeTTL is how long Poll repeats mistaken bounces, because their suppressions are written with a delay.
	mistakeTTL = 2 * time.Minute
)

// Refusal is the rejection that opened a breaker.
type Refusal struct {
	// Since is when the hop began to reject mail in this way.
	Since time.Time
	Host  string
	Kind  event.ErrorKind
	Reply mail.Reply
}

// outage is the state of an open breaker.
type outage struct {
	Refusal
	// signatures, domains and waiters describe what the hop has refused.
	signatures map[signature]bool
	domains    map[string]bool
	waiters    map[Key]waiter
	// confirmed is when probes last blamed the hop, and passedOn when it last refused mail that has other upstreams.
	opened, confirmed, passedOn, lastTrial time.Time
}

// waiter is a recipient that waits for the hop.
type waiter struct {
	domain string
	tried  time.Time
}

// add records that the recipient of r is waiting.
func (o *outage) add(t *Transaction, r *rejection, now time.Time) {
	domain := strings.Clone(r.domain)
	if len(o.signatures) < maxSignatures {
		o.signatures[r.signature()] = true
	}
	if len(o.domains) < maxWaiters {
		o.domains[domain] = true
	}
	if len(o.waiters) < maxWaiters || o.has(r.Key) {
		o.waiters[r.Key.clone()] = waiter{domain, now}
	}
	if t.Upstreams {
		o.passedOn = now
	}
}

// trialInterval returns the time from the last trial to the next.
func (o *outage) trialInterval() time.Duration {
	age := o.lastTrial.Sub(o.opened)
	shortest := min(max(age, minTrialInterval), usualTrialInterval)
	if !o.passedOn.IsZero() {
		shortest = upstreamTrialInterval
	}
	return min(max(age/trialDivisor, shortest), maxTrialInterval)
}

// has reports whether the recipient is waiting. o may be nil.
func (o *outage) has(k Key) bool {
	if o == nil {
		return false
	}
	_, ok := o.waiters[k]
	return ok
}

// openLocked opens the breaker because of r, unless it is open.
func (b *Breaker) openLocked(t *Transaction, r *rejection) {
	now := b.now()
	if b.outage == nil {
		b.outage = &outage{
			Refusal:    Refusal{Since: now, Host: t.Host, Kind: r.Kind, Reply: r.Reply},
			signatures: map[signature]bool{}, domains: map[string]bool{}, waiters: map[Key]waiter{},
			opened: now, lastTrial: now,
		}
		b.notify()
	}
	for _, x := range b.streak {
		if x.signature != r.signature() || len(b.mistakes) == maxStreak {
			continue
		}
		b.mistakes = append(b.mistakes, x)
		b.mistakesFound = now
		if x.At.Before(b.outage.Since) {
			b.outage.Since = x.At
		}
	}
	b.streak = nil
}

// closeLocked closes the open breaker and releases its recipients.
func (b *Breaker) closeLocked() {
	if len(b.released) < maxWaiters {
		maps.Copy(b.released, b.outage.waiters)
	}
	b.outage = nil
	b.streak = nil
}

// Refusal returns the reason why the breaker is open, or false if it is closed. b may be nil.
func (b *Breaker) Refusal() (Refusal, bool) {
	if b == nil {
		return Refusal{}, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outage == nil {
		return Refusal{}, false
	}
	return b.outage.Refusal, true
}

// HasWaiter reports whether the recipient is retried as soon as the hop recovers. b may be nil.
func (b *Breaker) HasWaiter(k Key) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.outage.has(k)
}

// Active reports whether Poll must still be called. b may be nil.
func (b *Breaker) Active() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.outage != nil || len(b.released)+len(b.mistakes) > 0
}

// TrySoon makes the next Poll start a trial. b may be nil.
func (b *Breaker) TrySoon() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outage != nil {
		b.outage.lastTrial = time.Time{}
	}
}

// RetryAll makes the next Poll retry all waiting recipients, because they may have a new route. The
// breaker stays open. b may be nil.
func (b *Breaker) RetryAll() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outage != nil {
		maps.Copy(b.released, b.outage.waiters)
		b.outage.passedOn = time.Time{}
	}
}

// State is the state of a recipient in this node's shards.
type State uint8

const (
	// Gone means that it is complete or held, or that another node leads its shard.
	Gone State = iota
	// Busy means that it is due or in flight, so its deferral may not be committed yet.
	Busy
	// Deferred means that it waits for its retry time.
	Deferred
)

// Work is the result of Poll.
type Work struct {
	// Retry lists the recipients to make due now.
	Retry []Key
	// Mistakes lists the bounces that must not suppress their recipients.
	Mistakes []Bounce
}

// Poll returns what must be done now. One goroutine must call it regularly while the breaker is Active. stateOf is
// called without locks.
func (b *Breaker) Poll(stateOf func(Key) State) (w Work) {
	b.mu.Lock()
	now := b.now()
	if now.Sub(b.mistakesFound) > mistakeTTL {
		b.mistakes = nil
	}
	w.Mistakes = slices.Clone(b.mistakes)
	var released []Key
	if len(b.released) > 0 && now.Sub(b.lastRelease) >= minTrialInterval { // a flapping hop must not cause a loop
		released = slices.Collect(maps.Keys(b.released))
		b.lastRelease = now
	}
	b.mu.Unlock()

	slices.SortFunc(released, func(j, k Key) int { return cmp.Compare(j.ID, k.ID) }) // stateOf then reads a message once
	for _, k := range released {
		state := stateOf(k)
		if state == Deferred {
			w.Retry = append(w.Retry, k)
		}
		if state != Busy {
			b.mu.Lock()
			delete(b.released, k)
			b.mu.Unlock()
		}
	}
	for _, k := range b.trialCandidates() {
		state := stateOf(k)
		b.updateWaiter(k, state)
		if state == Deferred {
			w.Retry = append(w.Retry, k)
			break
		}
	}
	return w
}

// trialCandidates returns the waiting recipients if a trial is due, best first. Domains take turns, so that one
// for which the hop never relays cannot hide a repair. It closes a breaker that affects no mail.
func (b *Breaker) trialCandidates() []Key {
	b.mu.Lock()
	o := b.outage
	now := b.now()
	if o != nil && len(o.waiters) == 0 && now.Sub(o.passedOn) > passedOnTTL {
		b.closeLocked()
	}
	if b.outage == nil || now.Sub(o.lastTrial) < o.trialInterval() {
		b.mu.Unlock()
		return nil
	}
	o.lastTrial = now
	o.confirmed = time.Time{}
	waiters := maps.Clone(o.waiters)
	b.mu.Unlock()

	domainTried := map[string]time.Time{}
	for _, w := range waiters {
		if w.tried.After(domainTried[w.domain]) {
			domainTried[w.domain] = w.tried
		}
	}
	return slices.SortedFunc(maps.Keys(waiters), func(j, k Key) int {
		x := waiters[j]
		y := waiters[k]
		if order := domainTried[x.domain].Compare(domainTried[y.domain]); order != 0 {
			return order
		}
		return x.tried.Compare(y.tried)
	})
}

// updateWaiter forgets a recipient that is gone, and otherwise moves it to the end of the line for trials.
func (b *Breaker) updateWaiter(k Key, state State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch o := b.outage; {
	case !o.has(k):
	case state == Gone:
		delete(o.waiters, k)
	default:
		o.waiters[k] = waiter{o.waiters[k].domain, b.now()}
	}
}
