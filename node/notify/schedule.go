package notify

import "time"

const (
	// minInterval is the shortest time between two notifications to a destination.
	minInterval = 30 * time.Second
	// After a failure, a node backs off for minBackoff. That doubles with each further failure, up to maxBackoff.
	minBackoff = 30 * time.Second
	maxBackoff = 2 * time.Minute
	// failoverDelay is how long a node waits for each other node whose turn it is. It exceeds sendTimeout.
	failoverDelay = 70 * time.Second
)

// sendPhase is what a node reports to the others about a destination.
type sendPhase string

const (
	phaseIdle       sendPhase = "idle"
	phaseSending    sendPhase = "sending"
	phaseBackingOff sendPhase = "backing_off"
)

// sendSchedule decides when this node sends to one destination.
type sendSchedule struct {
	sending bool
	// dueAt is when the pending changes should be sent, or zero if there are none.
	dueAt time.Time
	// notifiedAt is when this node learned of the last notification by any node.
	notifiedAt time.Time
	// failure is this node's last error, until any node succeeds. It makes no attempt before retryAt.
	failure string
	backoff time.Duration
	retryAt time.Time
}

// phase returns what the node is doing about the destination.
func (s *sendSchedule) phase(now time.Time) sendPhase {
	switch {
	case s.sending:
		return phaseSending
	case now.Before(s.retryAt):
		return phaseBackingOff
	}
	return phaseIdle
}

// scheduleSend sets the due time of the pending changes unless they have one, and reports whether this node should send
// them now. It waits for the given time beyond their due time.
func (s *sendSchedule) scheduleSend(now time.Time, wait time.Duration) (isDue bool) {
	if s.dueAt.IsZero() {
		s.dueAt = now.Add(max(groupWait, s.notifiedAt.Add(minInterval).Sub(now)))
	}
	return s.phase(now) == phaseIdle && now.Sub(s.dueAt) >= wait
}

// recordSuccess notes that some node has notified the destination.
func (s *sendSchedule) recordSuccess(now time.Time) {
	s.notifiedAt = now
	s.dueAt = time.Time{}
	s.failure = ""
	s.backoff = 0
}

// recordFailure starts a backoff, during which the other nodes take their turns.
func (s *sendSchedule) recordFailure(now time.Time, err error) {
	s.failure = sanitizeLine(err.Error())
	s.backoff = min(max(2*s.backoff, minBackoff), maxBackoff)
	s.retryAt = now.Add(s.backoff)
	s.dueAt = s.retryAt
}

// shortenBackoff ends a backoff soon, but leaves the other nodes enough time to take their turns.
func (s *sendSchedule) shortenBackoff(now time.Time) {
	if soon := now.Add(2 * pollInterval); s.retryAt.After(soon) {
		s.retryAt = soon
		s.dueAt = soon
	}
}
