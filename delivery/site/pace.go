package site

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/limit"
	"quorumta/internal/timeutil"
	"quorumta/policy/providers"
)

const (
	// maxSharedPause is how long all mail waits for a rate limit before the circuit breaker may narrow it to a sender.
	maxSharedPause = 10 * time.Second
	// maxPacedReplies limits the replies to the pacer's tests that lengthen a later exponential backoff.
	maxPacedReplies = 3
)

// pace enforces a rate limit that is known only from the destination's replies. Site.mu guards it.
type pace struct {
	limit.Pacer
	// turn is held by the first of the workers that wait for the pacer, and waiters counts them all.
	turn    chan struct{}
	waiters int
}

// isPacedReply reports whether the pacer handles replies of class c. A provider profile adapts its own rate limits.
func (s *Site) isPacedReply(c providers.Class) bool {
	return c.IsDestinationLimit() && c.Meaning == providers.TooFast && c.Action == providers.Slow && !s.matcher.Load().scaled
}

// slowDownLocked passes a refusal to the pacer, and pauses the destination if that is necessary. It returns false if
// the pacer cannot explain the refusal.
func (s *Site) slowDownLocked(f Failure, began, now time.Time) bool {
	retryAt, ok := s.pace.RecordRefusal(began, now)
	if !ok {
		return false
	}
	wait := min(retryAt.Sub(now), s.set.o.MaxBackoff)
	if wait <= 0 {
		s.lastFailure = f
		s.failedUntil = now
		return true
	}
	if s.throttleReplies == 0 && s.UsesBreaker() {
		wait = min(wait, maxSharedPause)
	}
	s.pauseLocked(f, now, wait)
	s.throttleReplies = min(s.throttleReplies+1, maxPacedReplies)
	s.limit = max(min(s.limit, s.set.o.InitialConcurrency), s.limit/2)
	return true
}

// RecordSenderLimit records a limit that applies to one sender, in a transaction that began at the given time. If the
// circuit breaker has narrowed a rate limit to that sender, it retries the sender's mail when the pacer expects the
// limit to pass.
func (s *Site) RecordSenderLimit(f Failure, began time.Time) {
	if !s.isPacedReply(s.Classify(f.Kind, f.Reply)) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.pace.IsWaiting() { // other senders' mail is being delivered, and must not be slowed down
		s.pace.Reset()
	} else if retryAt, ok := s.pace.RecordRefusal(began, s.set.o.Now()); ok {
		s.Breaker().ScheduleSample(f.Reply, retryAt)
	}
}

// RecordPace tells the pacer that a transaction that began at the given time has delivered mail.
func (s *Site) RecordPace(began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	s.pace.RecordDelivery(began, now)
	// The first refusal of a burst can arrive before the replies to the messages that have used up the limit.
	overtaken := now.Before(s.pausedUntil) && !began.After(s.failingSince) && !s.pace.IsActive()
	if !overtaken || !s.isPacedReply(s.Classify(s.lastFailure.Kind, s.lastFailure.Reply)) {
		return
	}
	if retryAt, ok := s.pace.RecordRefusal(now, now); ok && retryAt.Before(s.pausedUntil) {
		s.pausedUntil = retryAt
		s.growAfter = time.Time{}
	}
}

// ReleasePace tells the pacer that a message that it has admitted was neither delivered nor throttled.
func (s *Site) ReleasePace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pace.Release()
}

// awaitPace waits until the pacer admits a message. Workers take turns, in the order of their arrival. It returns false
// if that takes longer than timeout, the destination is paused, or ctx is canceled.
func (s *Site) awaitPace(ctx context.Context, timeout time.Duration) bool {
	turn := s.joinPaceLine()
	if turn == nil {
		return true
	}
	defer s.leavePaceLine()
	ctx, cancel := context.WithTimeout(ctx, max(timeout, 2*maxStartDelay))
	defer cancel()
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return false
	}
	for !s.isPaused() {
		s.mu.Lock()
		wait := s.pace.Admit(s.set.o.Now())
		s.mu.Unlock()
		if wait == 0 {
			return true
		}
		if !timeutil.Sleep(ctx, wait) {
			break
		}
	}
	return false
}

// joinPaceLine counts a waiter and returns the channel for its turn. It returns nil if the pacer knows no limit.
func (s *Site) joinPaceLine() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.pace.IsActive() {
		return nil
	}
	if s.pace.turn == nil {
		s.pace.turn = make(chan struct{}, 1)
	}
	s.pace.waiters++
	return s.pace.turn
}

// leavePaceLine undoes joinPaceLine.
func (s *Site) leavePaceLine() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pace.waiters--
}

// isAheadOfPaceLocked reports whether another connection would only wait for the pacer.
func (s *Site) isAheadOfPaceLocked(now time.Time) bool {
	return s.pace.waiters > 0 || s.pace.Delay(now) > maxStartDelay
}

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
