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
	// Min and Max are the minimum and maximum timeout.
	Min, Max time.Duration

	timeout time.Duration
	needed  time.Duration // the longest timeout needed after since
	since   time.Time
}

// Reset resets the timeout to length, the value agreed with the previous leader.
func (p *timeoutEstimator) Reset(now time.Time, timeout time.Duration) {
	p.timeout = min(max(timeout, p.Min), p.Max)
	p.needed = 0
	p.since = now
}

// Timeout returns the current timeout.
func (p *timeoutEstimator) Timeout() time.Duration { return p.timeout }

// Update updates and returns the timeout, given the time that a quorum currently takes to respond.
func (p *timeoutEstimator) Update(now time.Time, latency time.Duration) time.Duration {
	need := p.Max
	for _, step := range timeoutSteps {
		if step >= roundTripsPerTimeout*latency {
			need = min(max(step, p.Min), p.Max)
			break
		}
	}
	p.needed = max(p.needed, need)
	if p.needed >= p.timeout || now.Sub(p.since) >= timeoutShrinkDelay {
		p.timeout = p.needed
		p.needed = 0
		p.since = now
	}
	return p.timeout
}
