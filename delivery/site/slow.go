package site

import "time"

// slowness is what a site has said of our speed.
type slowness struct {
	// refusals count those in a row, since a message went through; nothing is sent
	// before rest.
	refusals int
	rest     time.Time
	// refused is the number of connections that was too many when the site refused one, 0
	// if it has not; it may have so many again from exceed on.
	refused int
	exceed  time.Time
	// opened counts all connections that it has had.
	opened uint64
}

const (
	// fewerFor is how long a site gets fewer connections than it has refused.
	fewerFor = time.Minute
	// closing is how long a host may take to notice that a connection has ended.
	closing = 500 * time.Millisecond
)

// Slow notes that the site takes less from us in a time than it gets. It rests, each time
// for longer, then one connection probes, and it gets half of the connections.
func (s *Site) Slow(f Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	if now.Before(s.rest) { // said to one of several that were under way
		return
	}
	if s.failures+s.refusals == 0 {
		s.since = now
	}
	s.rest = now.Add(backoff(s.refusals, s.set.o.Suspend, s.set.o.SuspendMost))
	s.refusals++
	s.last = f
	s.limit = max(1, s.limit/2)
	s.growAfter = now.Add(fewerFor)
}

// Open counts the connections that are open.
func (s *Site) Open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// CountOpen begins to count connections. most says how many were open at the same time since then, at
// least: another one may have come and gone in between.
func (s *Site) CountOpen() (most func() int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	open, opened := s.open, s.opened
	return func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.opened != opened {
			return max(open, s.open, 2) // with that of the caller
		}
		return open
	}
}

// Fewer notes that a host has refused one of so many connections that were open, when that
// one has ended.
func (s *Site) Fewer(open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fewerLocked(open)
	s.until = s.set.o.Now().Add(closing)
}

func (s *Site) fewerLocked(refused int) {
	exceed := s.set.o.Now().Add(fewerFor)
	if exceed.Sub(s.exceed) < closing { // one of several at the same time
		refused = max(refused, s.refused)
	}
	s.limit = max(1, s.open)
	s.refused, s.exceed = refused, exceed
}

// Worked notes that a message went through: the site may get one connection more. What it has
// refused it is offered once in a while.
func (s *Site) Worked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusals = 0
	now := s.set.o.Now()
	switch {
	case s.limit >= s.mostLocked() || now.Before(s.growAfter):
	case s.refused == 0 || s.limit+1 < s.refused:
		s.limit++
	case !now.Before(s.exceed):
		s.limit++
		s.refused, s.exceed = s.limit+1, now.Add(fewerFor)
	}
}

// restsLocked is until when nobody may connect.
func (s *Site) restsLocked() time.Time {
	if s.rest.After(s.until) {
		return s.rest
	}
	return s.until
}

// resting reports whether nothing is to be sent now, also over connections that are open.
func (s *Site) resting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set.o.Now().Before(s.rest)
}
