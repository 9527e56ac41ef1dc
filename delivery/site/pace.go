package site

import (
	"slices"
	"time"
)

// pacedGap is the longest time between two of this node's deliveries to a destination that counts as draining.
const pacedGap = 15 * time.Minute

// IsPaced reports whether the destination keeps accepting mail under a rate limit, its own or that of a rule.
func (s *Site) IsPaced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	recently := s.set.o.Now().Add(-pacedGap)
	if s.history.Delivered.Before(recently) {
		return false
	}
	if slices.ContainsFunc(s.history.Replies, func(u Undelivered) bool { return u.Limit && u.At.After(recently) }) {
		return true
	}
	list := s.limiters.Load()
	return list != nil && slices.ContainsFunc(*list, func(l *limiter) bool { return l.grant.Load().rule.HasRateLimit() })
}
