package site

import "time"

// stalledAfter is how long a transaction with a configured next hop counts against the adaptive connection limit.
const stalledAfter = 10 * time.Second

// WatchTransaction observes a transaction until done is called. If a configured next hop stalls it, one more
// connection is allowed meanwhile, so that the mail of one sender or domain cannot occupy them all. The limits of rules
// and of the hop still apply.
func (s *Site) WatchTransaction() (done func()) {
	if !s.UsesBreaker() {
		return func() {}
	}
	timer := time.AfterFunc(stalledAfter, func() { s.stalled.Add(1) })
	return func() {
		if !timer.Stop() {
			s.stalled.Add(-1)
		}
	}
}
