package site

import (
	"maps"
	"time"
)

const (
	// maxSites is the number of destinations above which idle, healthy ones are evicted.
	maxSites = 4096
	// maxRetainedIdleSites limits the idle destinations that are kept because of a block, a delegation or deferred mail.
	maxRetainedIdleSites = 10_000
	// evictionInterval is how often a set that exceeds maxSites is scanned even if it does not grow.
	evictionInterval = 10 * time.Minute
)

// evictLocked removes the evictable destinations, except the one with the key wanted, if the set is large enough. To
// limit the cost, it scans only if the set has doubled or evictionInterval has passed.
func (s *Set) evictLocked(wanted string) {
	if len(s.sites) < maxSites {
		return
	}
	now := s.o.Now()
	if len(s.sites) < s.evictAt && now.Sub(s.evictedAt) < evictionInterval {
		return
	}
	spared := 0
	for key, x := range s.sites {
		if key == wanted || len(x.checks) > 0 || !x.isEvictable(now) {
			continue
		}
		if spared < maxRetainedIdleSites && (x.causes.IsDelegated() || x.causes.IsBlocked() || x.hasDeferredMail()) {
			spared++
			continue
		}
		x.causes.Clear()
		delete(s.sites, key)
		s.byName.remove(x)
		s.backoffs.CompareAndDelete(AddressKey(key), x)
	}
	s.evictLimitersLocked(now)
	s.evictAt = 2 * len(s.sites) // avoids a full scan per new destination when few can be evicted
	s.evictedAt = now
}

// busyGrowth is the growth of the connection limit that marks a destination as frequently used.
const busyGrowth = 3

// isEvictable reports whether the destination is idle and has not backed off recently. A frequently and
// recently used destination is kept, because knowing that it is reachable matters while many others fail.
func (s *Site) isEvictable(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Breaker().IsActive() || s.hasJobs.Load() {
		return false
	}
	idleCutoff := now.Add(-s.set.o.MaxBackoff)
	return s.active == 0 && s.backoffEndLocked().Before(idleCutoff) && (s.limit < s.set.o.InitialConcurrency+busyGrowth || s.lastGrant.Before(idleCutoff))
}

// hasDeferredMail reports whether the destination is a failing configured hop that has deferred mail.
func (s *Site) hasDeferredMail() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.Configured && s.inOutageLocked() && len(s.history.waiters) > 0
}

// evictLimitersLocked removes the idle limiters that no destination uses.
func (s *Set) evictLimitersLocked(now time.Time) {
	used := map[*limiter]bool{}
	for _, x := range s.sites {
		if list := x.limiters.Load(); list != nil {
			for _, l := range *list {
				used[l] = true
			}
		}
	}
	maps.DeleteFunc(s.limiters, func(_ string, l *limiter) bool { return !used[l] && l.isIdle(now) })
}

// isIdle reports whether the limiter has no connections, and its rate windows have passed.
func (l *limiter) isIdle(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var window time.Duration
	switch rule := l.grant.Load().rule; {
	case rule.MessagesPerHour > 0, rule.RecipientsPerMinute > 0: // one message can use the recipients of many minutes
		window = time.Hour
	case rule.MessagesPerMinute > 0:
		window = time.Minute
	}
	return l.active == 0 && now.Sub(l.usedAt) >= window
}
