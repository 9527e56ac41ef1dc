package breaker

import "time"

// maxInterval is the time between two extra attempts in a long outage.
const maxInterval = 5 * time.Minute

// firstIntervals lists the shorter times at the start of an outage, which allow 11 attempts in ten minutes.
var firstIntervals = [...]time.Duration{
	5 * time.Second, 10 * time.Second, 20 * time.Second,
	30 * time.Second, 30 * time.Second, 30 * time.Second, 30 * time.Second,
	45 * time.Second, 60 * time.Second, 90 * time.Second, 150 * time.Second,
}

// budget paces the attempts at a failing hop that are neither first attempts nor scheduled retries. The zero value
// allows one at once. The Breaker's mutex guards it.
type budget struct {
	// startedAt is the time of the outage's first attempt, and nextAt the earliest time for another.
	startedAt, nextAt time.Time
	attempts          int
}

// allows reports whether an attempt may be made.
func (b *budget) allows(now time.Time) bool { return !now.Before(b.nextAt) }

// isIdle reports whether no attempt has been needed for so long that the next one belongs to a new outage.
func (b *budget) isIdle(now time.Time) bool { return now.Sub(b.nextAt) > maxEvidenceWait }

// spend records an attempt.
func (b *budget) spend(now time.Time) {
	if b.isIdle(now) {
		*b = budget{startedAt: now}
	}
	interval := maxInterval
	if b.attempts < len(firstIntervals) {
		interval = firstIntervals[b.attempts]
	}
	b.attempts++
	b.nextAt = now.Add(interval)
}

// take records an attempt if one is allowed, and reports whether it was.
func (b *budget) take(now time.Time) bool {
	allowed := b.allows(now)
	if allowed {
		b.spend(now)
	}
	return allowed
}

// TakeAttempt reports whether the budget allows an extra attempt now, and if so records it. b may be nil.
func (b *Breaker) TakeAttempt() bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.budget.take(b.now())
}

// RecordRefusedSession records an extra attempt that got no session, and returns the time until the next.
func (b *Breaker) RecordRefusedSession() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	b.budget.take(now)
	return b.budget.nextAt.Sub(now)
}

// RecordReconnection ends the budget of an outage in which only sessions have failed. b may be nil.
func (b *Breaker) RecordReconnection() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.groups {
		if g.sampling {
			return
		}
	}
	b.budget = budget{}
}
