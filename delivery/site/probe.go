package site

import (
	"context"
	"time"

	"quorumta/delivery/failover"
)

// probeConnectTimeout is the connect timeout per address for probes.
const probeConnectTimeout = 3 * time.Second

// Probe reports whether the destination accepts a session. It connects as a delivery would, even during
// backoff, but sends no mail. It returns false and a nil failure if no connection slot is available.
func (s *Site) Probe(ctx context.Context) (bool, *Failure) {
	if s.OpenConnections() > 0 && s.LastConnectSucceeded() {
		return true, nil
	}
	if !s.acquireSlot(true) {
		return false, nil
	}
	defer s.ReleaseSlot()
	conn, failure := s.openSession(ctx, connector{history: &failover.History{Urgent: true}, probe: true}, failover.Step{})
	if failure != nil {
		if !failure.ViolatesTLSPolicy {
			s.RecordConnectionFailure(*failure)
		}
		return false, failure
	}
	conn.Close(ctx)
	return true, nil
}

// Resume clears the backoff and failure counts of all destinations whose lowercase key or host name is in
// hosts, so that they are tried immediately.
func (s *Set) Resume(hosts map[string]bool) {
	for _, one := range s.Matching(hosts) {
		one.resume(hosts)
	}
}

// resume clears the backoff and failure counts if the destination matches hosts.
func (s *Site) resume(hosts map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.matchesLocked(hosts) {
		return
	}
	s.resumed = s.resumed || s.failures > 0
	s.Breaker().TrySoon()
	s.causes.Resume()
	s.failures = 0
	s.untested = false
	s.throttleReplies = 0
	s.history.superseded = true
	s.backoffUntil = time.Time{}
	s.pausedUntil = time.Time{}
	s.pace.Reset()
	c := connector{Site: s, target: s.target}
	for _, h := range s.target.Hosts {
		s.set.health.markWorking(c.endpointOf(h))
	}
}
