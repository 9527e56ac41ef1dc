package site

import "time"

// stalledAfter is how long a transaction with a configured next hop counts against the adaptive connection limit.
const stalledAfter = 10 * time.Second

// WatchTransaction observes a transaction until done is called with whether it has delivered mail. If a configured next
// hop stalls it, one more connection is allowed meanwhile, so that the mail of one sender or domain cannot occupy them
// all. The limits of rules, of the hop and of a full path still apply.
func (s *Site) WatchTransaction() (done func(delivered bool)) {
	began := s.set.o.Now()
	concurrent := s.scaling.begin(began)
	var timer *time.Timer
	if s.UsesBreaker() {
		timer = time.AfterFunc(stalledAfter, func() { s.stalled.Add(1) })
	}
	return func(delivered bool) {
		if timer != nil && !timer.Stop() {
			s.stalled.Add(-1)
		}
		now := s.set.o.Now()
		s.scaling.end(now)
		if delivered {
			s.scaling.record(concurrent, s.set.o.Concurrency, now.Sub(began), now)
		}
	}
}
