package group

import "time"

const (
	// roundTripsPerTimeout is how many quorum round trips must fit into the timeout. The lease is 80% of the timeout,
	// and several heartbeats in a row may be lost.
	roundTripsPerTimeout = 8
	// timeoutShrinkDelay is how long a shorter timeout must have been sufficient before it is requested.
	timeoutShrinkDelay = time.Minute
)

// timeoutSteps lists the timeouts that a leader chooses from. They are coarse so that changes are rare.
var timeoutSteps = []time.Duration{time.Second, 1500 * time.Millisecond, 2 * time.Second, 3 * time.Second, 5 * time.Second}

// MaxTimeout is the longest timeout that a leader requests by default.
const MaxTimeout = 5 * time.Second

// timeoutEstimator computes the heartbeat timeout that a leader needs. The timeout grows immediately, and shrinks once a
// shorter one has been sufficient for a minute.
type timeoutEstimator struct {
	// Least and Most are the minimum and maximum timeout.
	Least, Most time.Duration

	length time.Duration
	needed time.Duration // the longest timeout needed after since
	since  time.Time
}

// Begin resets the timeout to length, the value agreed with the previous leader.
func (p *timeoutEstimator) Begin(now time.Time, length time.Duration) {
	p.length = min(max(length, p.Least), p.Most)
	p.needed = 0
	p.since = now
}

// Timeout returns the current timeout.
func (p *timeoutEstimator) Timeout() time.Duration { return p.length }

// Next updates and returns the timeout, given the time that a quorum currently takes to respond.
func (p *timeoutEstimator) Next(now time.Time, latency time.Duration) time.Duration {
	need := p.Most
	for _, step := range timeoutSteps {
		if step >= roundTripsPerTimeout*latency {
			need = min(max(step, p.Least), p.Most)
			break
		}
	}
	p.needed = max(p.needed, need)
	if p.needed >= p.length || now.Sub(p.since) >= timeoutShrinkDelay {
		p.length = p.needed
		p.needed = 0
		p.since = now
	}
	return p.length
}
