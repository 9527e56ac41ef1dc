package site

import (
	"time"

	"quorumta/policy/providers"
)

const (
	// reducedLimitTTL is how long the connection limit stays reduced after a refusal.
	reducedLimitTTL = time.Minute
	// closeDelay is how long a host may take to notice that a connection has closed.
	closeDelay = 500 * time.Millisecond
	// ratePause is the first backoff after a destination that was accepting mail reports a limit that is not paced.
	ratePause = time.Second
	// recipientLimitTTL is how long a learned limit on recipients per transaction applies.
	recipientLimitTTL = time.Hour
)

// RecordThrottling records that the destination has throttled a transaction that began at the given time. A rate limit
// is left to the pacer, if that can explain it. Otherwise the destination backs off exponentially, is then probed with
// one connection, and its connection limit is halved.
func (s *Site) RecordThrottling(f Failure, began time.Time) {
	c := s.Classify(f.Kind, f.Reply)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	if now.Before(s.pausedUntil) { // a reply to one of several concurrent transactions
		return
	}
	if s.isPacedReply(c) && s.slowDownLocked(f, began, now) {
		return
	}
	wait := backoff(s.throttleReplies, s.set.o.InitialBackoff, s.set.o.MaxBackoff)
	// The first rate limit reply just after a delivery gets only a short pause.
	if c.IsDestinationLimit() && c.Meaning != providers.Quota && s.throttleReplies == 0 && now.Sub(s.history.Delivered) < s.set.o.InitialBackoff {
		wait = min(wait, ratePause)
	}
	s.pauseLocked(f, now, wait)
	s.throttleReplies++
	s.limit = max(1, s.limit/2)
	s.growAfter = now.Add(reducedLimitTTL)
}

// pauseLocked stops all sending for the time wait, because of the throttling reply in f.
func (s *Site) pauseLocked(f Failure, now time.Time, wait time.Duration) {
	if !s.inOutageLocked() {
		s.failingSince = now
	}
	s.throttled = true
	s.pausedUntil = now.Add(wait)
	s.recordBackoffLocked()
	s.lastFailure = f
}

// OpenConnections returns the number of open connections.
func (s *Site) OpenConnections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// TrackMaxOpen starts observing the open connections. The returned function gives a lower bound on how many were
// open at once since then, allowing for one that opened and closed in between.
func (s *Site) TrackMaxOpen() (maximum func() int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := s.open
	opened := s.opened
	return func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.opened != opened {
			return max(open, s.open, 2) // the new connection plus the caller's
		}
		return open
	}
}

// LowerConnectionLimit lowers the connection limit after a host refused one of open connections. Call it after closing that
// connection.
func (s *Site) LowerConnectionLimit(open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reduceLimitLocked(open)
	s.backoffUntil = s.set.o.Now().Add(closeDelay)
}

// reduceLimitLocked caps the limit at the open connections and remembers the count that was refused.
func (s *Site) reduceLimitLocked(refused int) {
	exceed := s.set.o.Now().Add(reducedLimitTTL)
	switch {
	case exceed.Sub(s.retryLimitAt) >= closeDelay:
	case s.lastGrant.After(s.tooManyConnectionsAt): // a connection has been tried below the count that was refused
		refused = max(refused, s.rejectedAtConns-1)
	default: // one of several concurrent refusals
		refused = max(refused, s.rejectedAtConns)
	}
	s.limit = max(1, s.open)
	s.rejectedAtConns = refused
	s.retryLimitAt = exceed
	s.tooManyConnectionsAt = s.set.o.Now()
}

// RecordSuccess records an accepted message and raises the connection limit by one if allowed. A count that was
// refused is retried only occasionally.
func (s *Site) RecordSuccess() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	if s.inOutageLocked() {
		s.failedUntil = now
	}
	s.throttleReplies = 0
	s.unanswered = 0
	s.history.Delivered = now
	s.throttled = false
	if s.open > 0 { // the connection was only slow
		s.failures = 0
		s.reached = true
	}
	if s.limit >= s.maxConcurrencyLocked() || now.Before(s.growAfter) {
		return
	}
	switch {
	case s.rejectedAtConns == 0 || s.limit+1 < s.rejectedAtConns:
		s.limit++
	case !now.Before(s.retryLimitAt):
		s.limit++
		s.rejectedAtConns = s.limit + 1
		s.retryLimitAt = now.Add(reducedLimitTTL)
	}
}

// RecordUnanswered records that a further message has got no reply to its final dot. The first may be at fault itself.
// From the second, the destination backs off, and longer each time, although it accepts connections.
func (s *Site) RecordUnanswered(f Failure) {
	s.mu.Lock()
	first := s.unanswered == 0
	s.unanswered = max(s.unanswered, 1)
	backoffUntil := s.backoffUntil
	s.mu.Unlock()
	if first || !s.RecordConnectionFailure(f) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backoffUntil.After(backoffUntil) {
		s.unanswered++
	}
}

// BacksOffAfterDots reports whether the only worker must wait for a backoff that RecordUnanswered has started. Its next
// connection would succeed and end the backoff. While there are several workers, the connection limit shrinks instead.
func (s *Site) BacksOffAfterDots() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unanswered > 1 && s.active == 1 && s.set.o.Now().Before(s.backoffUntil)
}

// SetBroken records whether the last transaction ended with a timeout or a lost connection.
func (s *Site) SetBroken(broken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = broken
}

// StuckSince reports whether the destination is failing or breaks off transactions, and has accepted no message
// since t. Unlike Failing, it covers a host that greets and then hangs.
func (s *Site) StuckSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.isFailingLocked() || s.broken) && s.history.Delivered.Before(t)
}

// LimitRecipients records that the destination should get at most n recipients per transaction.
func (s *Site) LimitRecipients(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.set.o.Now(); n <= s.maxRecipients || !now.Before(s.maxRecipientsUntil) {
		s.maxRecipients = n
		s.maxRecipientsUntil = now.Add(recipientLimitTTL)
	}
}

// AcceptedRecipients returns how many of n recipients fit in one transaction, according to LimitRecipients.
func (s *Site) AcceptedRecipients(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.maxRecipients > 0 && s.set.o.Now().Before(s.maxRecipientsUntil) {
		return min(n, s.maxRecipients)
	}
	return n
}

// backoffEndLocked returns the time before which no connection may be opened.
func (s *Site) backoffEndLocked() time.Time {
	if s.pausedUntil.After(s.backoffUntil) {
		return s.pausedUntil
	}
	return s.backoffUntil
}

// isPaused reports whether throttling forbids sending, even over open connections.
func (s *Site) isPaused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set.o.Now().Before(s.pausedUntil)
}
