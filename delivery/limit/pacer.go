package limit

import (
	"math"
	"time"

	"quorumta/internal/timeutil"
)

// commonPeriods lists the times after a refusal at which a Pacer tests whether the limit has passed.
var commonPeriods = [...]time.Duration{
	time.Second, 2 * time.Second, 3 * time.Second, 5 * time.Second,
	10 * time.Second, 20 * time.Second, 30 * time.Second, time.Minute,
}

const (
	// longPeriod is the shortest period whose messages are sent as a batch. Even spacing would delay the last ones by
	// a whole period.
	longPeriod = 10 * time.Second
	// evidenceAge is how long before a refusal a delivery shows that our rate caused it. A test that is this late
	// says nothing about the period.
	evidenceAge = 5 * time.Second
	// idleAfter is the gap in the mail that ends even spacing.
	idleAfter = 2 * time.Second
	// testTimeout is how long a test without a result holds up the next message, and testPoll how often that asks.
	testTimeout = time.Second
	testPoll    = 10 * time.Millisecond
	// maxCatchUp is how late a message may be without delaying the following ones.
	maxCatchUp = 10 * time.Millisecond

	// headroom is the part of a measured rate that is used.
	headroom = 0.96
	// Each round without a refusal raises the rate by firstRaise × raiseGrowth^round. The rate thus stays near a known
	// limit for about six rounds, and is free after lastRound. A first estimate is less certain, and starts at
	// unconfirmedRound.
	firstRaise       = 0.004
	raiseGrowth      = 1.6
	unconfirmedRound = 6
	lastRound        = 12
	// Each refusal that confirms the estimate adds holdRounds before the next raises, up to maxHold.
	holdRounds = 2
	maxHold    = 6
)

// pacerPhase is the state of a Pacer.
type pacerPhase uint8

const (
	// phaseUnlimited means that no limit is known.
	phaseUnlimited pacerPhase = iota
	// phaseWaiting means that the limit has been reached. Single messages test whether it has passed.
	phaseWaiting
	// phaseSpacing means that messages are sent at even intervals.
	phaseSpacing
	// phaseBatching means that as many messages are sent as in the last period. Further ones start slowly.
	phaseBatching
)

// Pacer learns a rate limit that a destination reveals only by refusing mail, and keeps one node just below it.
//
// The time until the destination accepts mail again is the limit's period, and the deliveries in the period before the
// refusal are its size. That estimate suits sliding windows, fixed windows and token buckets, and each further refusal
// corrects it. Without refusals, or without mail, it lapses within a few periods.
//
// The zero Pacer knows no limit. It is not safe for concurrent use.
type Pacer struct {
	phase     pacerPhase
	delivered deliveryLog
	// refusedAt is the time of the last refusal, and resumedAt that of the delivery that ended the last wait.
	refusedAt, resumedAt time.Time

	// A wait begins at reachedAt, and its next test is due after the time wait.
	reachedAt time.Time
	wait      time.Duration
	// period is the wait that has ended the limit, or 0. tooShort is the longest wait that has not.
	period, tooShort time.Duration

	// rate is in messages per second, or 0 if the messages have not been spaced. next is when the next one is due.
	rate float64
	next time.Time
	// round is the number of the next raise of the rate, and raisedAt the time of the last change.
	round    int
	raisedAt time.Time
	// hold is the number of rounds before round 0.
	hold int
	// lastFull is the last refusal or the end of the last wait, and earlierFull is what it was before the current
	// series of refusals.
	lastFull, earlierFull logEntry

	// batch is the number of deliveries in the last period. admitted counts the messages since the last wait.
	batch, admitted int
	admittedAt      time.Time
}

// IsActive reports whether a limit is known.
func (p *Pacer) IsActive() bool { return p.phase != phaseUnlimited }

// IsWaiting reports whether the limit has been reached, and no test has been delivered since.
func (p *Pacer) IsWaiting() bool { return p.phase == phaseWaiting }

// Delay returns the time until the next evenly spaced message is due, or 0.
func (p *Pacer) Delay(now time.Time) time.Duration {
	if p.phase != phaseSpacing {
		return 0
	}
	return max(0, p.next.Sub(now))
}

// Admit returns 0 if a message may be sent, and counts it. Otherwise it returns when to ask again. It does not enforce
// the time that RecordRefusal returns, because the limit may be that of one sender.
func (p *Pacer) Admit(now time.Time) time.Duration {
	p.advance(now)
	switch {
	case p.phase == phaseSpacing:
		if delay := p.Delay(now); delay > 0 {
			return delay
		}
		p.next = now.Add(p.interval() - min(now.Sub(p.next), maxCatchUp))
	case p.phase == phaseBatching, p.phase == phaseWaiting && !now.Before(p.testAt()):
		if p.admitted >= p.allowance() && now.Sub(p.admittedAt) < testTimeout {
			return testPoll
		}
		p.admitted++
		p.admittedAt = now
	}
	return 0
}

// Release takes back the admission of a message that was neither delivered nor refused because of the limit.
func (p *Pacer) Release() {
	if p.phase == phaseSpacing {
		p.next = p.next.Add(-p.interval())
	}
	p.admitted = max(0, p.admitted-1)
}

// RecordDelivery records a delivery whose transaction began at the given time.
func (p *Pacer) RecordDelivery(began, now time.Time) {
	if p.phase == phaseWaiting {
		switch {
		case !began.Before(p.testAt()) && began.Sub(p.testAt()) <= evidenceAge:
			p.resume(now)
		case began.Sub(p.reachedAt) >= commonPeriods[0]: // other mail passes, or the test is late
			p.Reset()
		}
	}
	p.delivered.add(now)
}

// RecordRefusal records that a transaction that began at the given time has met the limit. It returns when to try
// again, which is not in the future if slowing down may be enough. It returns false if the refusal cannot be explained
// by a limit with a period of at most a minute.
func (p *Pacer) RecordRefusal(began, now time.Time) (retryAt time.Time, ok bool) {
	p.advance(now)
	if !p.IsActive() || !began.Before(p.refusedAt) { // otherwise it was in flight during the last refusal
		p.applyRefusal(now)
		p.refusedAt = now
	}
	if p.phase == phaseWaiting {
		return p.testAt(), true
	}
	return now, p.IsActive()
}

// Reset forgets the limit.
func (p *Pacer) Reset() { *p = Pacer{delivered: p.delivered} }

// applyRefusal corrects the estimate after a refusal.
func (p *Pacer) applyRefusal(now time.Time) {
	switch p.phase {
	case phaseUnlimited:
		if p.delivered.countSince(now.Add(-evidenceAge)) > 0 {
			p.startWait(now)
		}
	case phaseWaiting:
		if !now.Before(p.testAt()) {
			p.tooShort = max(p.tooShort, p.wait)
			p.extendWait(now)
		}
	case phaseSpacing:
		if p.delivered.total == p.lastFull.total {
			p.startWait(now)
		} else {
			p.lowerRate(now)
		}
	case phaseBatching:
		p.endBatch(now)
	}
}

// startWait begins a wait with the shortest period.
func (p *Pacer) startWait(now time.Time) {
	p.phase = phaseWaiting
	p.reachedAt = now
	p.wait = commonPeriods[0]
	p.admitted = 0
}

// testAt returns when the next test of a wait is due.
func (p *Pacer) testAt() time.Time { return p.reachedAt.Add(p.wait) }

// extendWait chooses the time of the next test, or forgets the limit if none is left.
func (p *Pacer) extendWait(now time.Time) {
	elapsed := now.Sub(p.reachedAt)
	p.admitted = 0
	if p.batch > 0 && p.period > elapsed {
		p.wait = p.period
		return
	}
	for _, p.wait = range commonPeriods {
		if p.wait > elapsed {
			return
		}
	}
	p.Reset()
}

// endBatch begins the wait after a batch. If its size confirms the period, the shorter tests are skipped, except for
// one that halves the remaining uncertainty.
func (p *Pacer) endBatch(now time.Time) {
	p.startWait(now)
	size := p.delivered.total - p.lastFull.total
	// A batch that differs from the previous one by more than 25% refutes the estimate.
	if 4*size < 3*p.batch || 4*size > 5*p.batch {
		p.batch = 0
		p.period = 0
		p.tooShort = 0
		return
	}
	p.wait = p.period
	// Bisect between the longest wait that was too short and the period, until they are within a sixth.
	if p.period > longPeriod && p.period-p.tooShort > p.period/6 {
		p.wait = max(longPeriod, (p.period+p.tooShort)/2)
	}
}

// resume ends a wait whose test has been delivered, and estimates the limit.
func (p *Pacer) resume(now time.Time) {
	if p.wait >= longPeriod {
		p.phase = phaseBatching
		p.period = p.wait
		p.batch = p.delivered.countSince(timeutil.Later(p.reachedAt.Add(-p.period), p.resumedAt))
		p.rate = 0
	} else {
		p.phase = phaseSpacing
		p.period = max(p.period, p.wait)
		measured := float64(max(1, p.delivered.countSince(p.reachedAt.Add(-p.period)))) / p.period.Seconds()
		p.setRate(measured, now)
	}
	p.resumedAt = now
	p.lastFull = logEntry{at: now, total: p.delivered.total}
	p.earlierFull = p.lastFull
}

// allowance returns how many messages may have been admitted since the last wait began or ended. Beyond the batch, each
// delivery allows two more.
func (p *Pacer) allowance() int {
	if p.phase == phaseWaiting {
		return 1
	}
	size := p.delivered.total - p.lastFull.total
	if size < p.batch {
		return p.batch
	}
	return size + 1 + (size - p.batch)
}

// lowerRate sets the rate to what the destination has accepted lately. If that confirms the previous estimate, it also
// postpones the next raises.
func (p *Pacer) lowerRate(now time.Time) {
	// Measure over one period, or over ten messages if that is longer.
	span := max(p.period, min(10*p.interval(), now.Sub(p.resumedAt)))
	count := p.delivered.countSince(now.Add(-span))
	if span > p.period { // a count of so few messages must not be rounded down
		count++
	}
	measured := float64(max(1, count)) / span.Seconds()
	if now.Sub(p.lastFull.at) >= span {
		p.earlierFull = p.lastFull
	} else if elapsed := now.Sub(p.earlierFull.at); elapsed >= span {
		// Another refusal so soon suggests a token bucket, whose savings have inflated the recent deliveries.
		measured = min(measured, float64(p.delivered.total-p.earlierFull.total)/elapsed.Seconds())
	}
	p.lastFull = logEntry{at: now, total: p.delivered.total}
	precise := 10*p.interval() <= p.period
	if precise && p.round > 0 && p.round <= unconfirmedRound && measured >= headroom*p.rate {
		p.hold = min(p.hold+holdRounds, maxHold)
	} else {
		p.hold = 0
	}
	p.setRate(measured, now)
	p.round = -p.hold
	p.next = now.Add(p.interval() / 3) // the refused message was only a little early
}

// setRate sets the rate just below a measured one, and below the one that was refused.
func (p *Pacer) setRate(measured float64, now time.Time) {
	p.round = unconfirmedRound
	if p.rate > 0 {
		p.round = 0
		measured = min(measured, p.rate)
	}
	p.rate = headroom * measured
	p.raisedAt = now
	p.next = now.Add(p.interval())
}

// interval returns the time between two evenly spaced messages.
func (p *Pacer) interval() time.Duration { return time.Duration(float64(time.Second) / p.rate) }

// advance raises the rate after a round without a refusal, and forgets a limit that has not been met lately.
func (p *Pacer) advance(now time.Time) {
	lapsed := false
	switch p.phase {
	case phaseWaiting:
		lapsed = now.Sub(p.testAt()) > evidenceAge
	case phaseBatching:
		lapsed = now.Sub(p.resumedAt) > p.period
	case phaseSpacing:
		if now.Sub(p.raisedAt) >= max(p.period, 2*p.interval()) {
			p.rate *= 1 + firstRaise*math.Pow(raiseGrowth, float64(p.round))
			p.round++
			p.raisedAt = now
		}
		lapsed = p.round > lastRound || now.Sub(p.next) > max(idleAfter, p.period)
	}
	if lapsed {
		p.Reset()
	}
}
