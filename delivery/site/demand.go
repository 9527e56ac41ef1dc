package site

import (
	"slices"
	"time"

	"quorumta/queue/permits"
)

// SharesLimits reports whether the destination has limits that other nodes or destinations may compete for.
func (s *Site) SharesLimits() bool { return s.limiters.Load() != nil }

// SetDemand records what is waiting for the destination on this node. It must not be called concurrently for one
// destination.
func (s *Site) SetDemand(d permits.Demand) {
	l := s.limiters.Load()
	if d == s.demand && l == s.demandFor {
		return
	}
	if s.demandFor != nil && s.demandFor != l {
		s.demandFor.setDemand(s, permits.Demand{})
	}
	s.demand = d
	s.hasJobs.Store(d.Waiting)
	s.demandFor = l
	if l != nil {
		l.setDemand(s, d)
	}
}

// maxSummedDemands limits how many destinations' demands are added up. A source address may have mail for thousands.
const maxSummedDemands = 16

// setDemand records the demand of one destination, and reports the total to the permits.
func (l limiters) setDemand(s *Site, d permits.Demand) {
	for _, a := range l {
		a.mu.Lock()
		if !d.Waiting {
			delete(a.demands, s)
		} else if a.demands == nil {
			a.demands = map[*Site]permits.Demand{s: d}
		} else {
			a.demands[s] = d
		}
		if p := a.grant.Load().permit; p != nil {
			total := d
			n := 0
			for other, demand := range a.demands {
				n++
				if n > maxSummedDemands {
					break
				}
				if other != s {
					total = total.Plus(demand)
				}
			}
			p.SetDemand(total)
		}
		a.mu.Unlock()
	}
}

// Destinations that differ only in source address or TLS policy share a limiter. If it has too few connections for
// all of them, they take turns.
const (
	// backlogWait is how long a destination with only a backlog waits before another one yields to it.
	backlogWait = 2 * time.Second
	// contenderTTL is how long a destination keeps its place without asking again.
	contenderTTL = 600 * time.Millisecond
	// maxContenders limits the destinations that wait in line for one limiter. Others ask again later.
	maxContenders = 16
)

// contender is a destination that has mail but no connection, because others have the limiter's connections.
type contender struct {
	site           *Site
	since, askedAt time.Time
}

// firstContenderLocked returns the destination that gets the next free connection, or nil.
func (l *limiter) firstContenderLocked(now time.Time) *contender {
	l.contenders = slices.DeleteFunc(l.contenders, func(w contender) bool { return now.Sub(w.askedAt) > contenderTTL || !l.demands[w.site].Waiting })
	if len(l.contenders) == 0 {
		return nil
	}
	return &l.contenders[0]
}

// contendLocked puts s in line for a connection, or renews its place, unless it has one. The caller must also
// hold the lock of s.
func (l *limiter) contendLocked(s *Site, now time.Time) {
	if s.active > 0 || !l.takesTurns {
		return
	}
	if i := slices.IndexFunc(l.contenders, func(w contender) bool { return w.site == s }); i >= 0 {
		l.contenders[i].askedAt = now
	} else if len(l.contenders) < maxContenders {
		l.contenders = append(l.contenders, contender{site: s, since: now, askedAt: now})
	}
}

// owesTurn reports whether s should close a connection so that a waiting destination can have it. That is so if s has
// no mail waiting, or if a contender has waited for backlogWait, has a higher priority, or has the same priority and
// needs the connection only briefly.
func (l *limiter) owesTurn(s *Site, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.firstContenderLocked(now)
	if first == nil || first.site == s {
		return false
	}
	own := l.demands[s]
	return !own.Waiting || slices.ContainsFunc(l.contenders, func(w contender) bool {
		d := l.demands[w.site]
		return now.Sub(w.since) >= backlogWait || d.Priority > own.Priority || (d.Priority == own.Priority && d.Brief)
	})
}

// MustYield reports whether a connection should be closed before its next message, because it is the turn of
// another node or destination, or because the path is overloaded.
func (s *Site) MustYield() bool {
	if s.hasExcessConnection() {
		return true
	}
	l := s.limiters.Load()
	if l == nil {
		return false
	}
	now := s.set.o.Now()
	return slices.ContainsFunc(*l, func(a *limiter) bool { return !a.mayKeepConnections(a.grant.Load()) || a.owesTurn(s, now) })
}
