package site

// Readiness describes whether a destination can accept mail now. It is used to choose among upstreams.
type Readiness uint8

// Readiness values.
const (
	// Ready means that no failure or limit is known.
	Ready Readiness = iota
	// NoShare means that this node has requested, but does not yet hold, a share of the rate limits.
	NoShare
	// RateLimited means that the next message must wait for a rate limit.
	RateLimited
	// Recovering means that the backoff after a failure has expired, and one message may be tried.
	Recovering
	// Down means that the destination has failed and is backing off or being probed.
	Down
)

// Readiness returns the destination's current readiness, and asks for a share of its rate limits.
func (s *Site) Readiness() Readiness {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	if s.needsTestLocked() {
		if s.active > 0 || now.Before(s.backoffEndLocked()) {
			return Down
		}
		return Recovering
	}
	if s.isAheadOfPaceLocked(now) {
		return RateLimited
	}
	state := Ready
	if l := s.limiters.Load(); l != nil {
		for _, a := range *l {
			t := a.grant.Load()
			if !t.rule.HasRateLimit() {
				continue
			}
			share := t.rateShare()
			if a.pace.Ready(t.rule, share, now, 0) {
				continue
			}
			if share.Share > 0 {
				return RateLimited
			}
			state = NoShare
		}
	}
	return state
}
