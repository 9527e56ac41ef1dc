package site

// Trouble tells whether a destination needs attention. Unlike a Status, it is cheap enough to get for thousands of them.
type Trouble struct {
	// Configured is set for a configured next hop or a local transport, as opposed to a third party.
	Configured bool
	// Failing is set while the destination is backing off or being probed, and Hanging while a session hangs.
	Failing, Hanging bool
	// Undelivered is Outcomes.Undelivered.
	Undelivered int
}

// Trouble returns the destination's current trouble, even if that is stale.
func (s *Site) Trouble() Trouble {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Trouble{
		Configured:  s.target.Configured || len(s.target.Hosts) == 0,
		Failing:     s.isFailingLocked() || s.set.o.Now().Before(s.backoffEndLocked()),
		Hanging:     len(s.hangs) > 0,
		Undelivered: s.history.Undelivered,
	}
}
