package site

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/queue/event"
)

// healthRecord is what this node knows about the health of one next hop. Routing, signing and each provider have one too, for
// the failures that belong to no single hop. Site.mu guards it, unless a field says otherwise.
type healthRecord struct {
	// failingSince is when sessions began to fail or to be throttled, and last is the latest such failure.
	failingSince time.Time
	lastFailure  Failure
	// failedUntil is when a success last ended such failures.
	failedUntil time.Time
	// failures counts consecutive connection failures. No connection is made before the time until.
	failures     int
	backoffUntil time.Time
	// throttleReplies counts throttling replies since the last accepted message. Nothing is sent before pausedUntil.
	throttleReplies int
	pausedUntil     time.Time
	// An operator can reset those counts, but that does not end the outage. resumed is set from such a reset until
	// a connection succeeds, and throttled from a throttling reply until a message is accepted.
	resumed, throttled bool
	// tooManyConnectionsAt is when a connection was last refused as one too many, unless this node has handed over since.
	tooManyConnectionsAt time.Time
	// pace is the rate limit that throttling replies have revealed.
	pace pace
	// untested is set from the expiry of an outage until a connection succeeds.
	untested bool
	// unreachable is set if the last attempt reached no host. recoveredAt is when a connection next succeeded, and
	// initially the start of the process.
	unreachable bool
	recoveredAt time.Time
	// reached is set if a connection has succeeded and none has failed since, and broken if the last transaction
	// ended with a timeout or a lost connection.
	reached, broken bool
	history         history
	// unanswered is 0 unless a final dot has got no reply since the last delivery, and then 1 + the backoffs for others.
	unanswered int
	// hangs lists the sessions that are hanging, in the order in which that was noticed.
	hangs []*Hang

	// breaker compares the replies in transactions, and is set when a router names the hosts. causes compares this
	// node with the others. Both have their own locks, because they scan many entries.
	breaker atomic.Pointer[breaker.Breaker]
	causes  *delegation.Causes
	// checks lists the failing periodic checks, which never affect mail. Set.mu guards it.
	checks []CheckFailure
}

// Watch makes the set call f whenever a destination's record must be polled. f must neither block nor use the record.
// Call Watch before the set is used.
func (s *Set) Watch(f func(*Site)) { s.watch = f }

// requestPoll passes the destination to the function that Watch has set.
func (s *Site) requestPoll() { s.set.watch(s) }

// PollCauses polls the causes in the destination's record, as delegation.Causes.Poll does.
func (s *Site) PollCauses() ([]func(context.Context), time.Duration) { return s.causes.Poll() }

// Delegations returns the index of the causes for which this node asks helpers.
func (s *Set) Delegations() *delegation.Table { return s.delegations }

// causesAt implements delegation.Table.CausesAt.
func (s *Set) causesAt(key string) *delegation.Causes {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.findLocked(key).causes
}

// allCauses implements delegation.Table.All.
func (s *Set) allCauses() (list []*delegation.Causes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.sites {
		list = append(list, one.causes)
	}
	return list
}

// Backoff returns the end of the backoff, the last failure, and whether the backoff is still in effect.
func (s *Site) Backoff() (until time.Time, cause Failure, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until = s.backoffEndLocked()
	return until, s.lastFailure, s.set.o.Now().Before(until)
}

// Failing returns the last failure and reports whether the destination is unreachable or throttling us, so
// that it is backing off or being probed.
func (s *Site) Failing() (cause Failure, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastFailure, s.isFailingLocked()
}

// inOutageLocked reports whether the outage that began at s.since continues. A success or ExpireOutage ends it.
func (s *Site) inOutageLocked() bool { return s.failures > 0 || s.throttled || s.resumed }

// isFailingLocked reports whether the destination is backing off or being probed.
func (s *Site) isFailingLocked() bool { return s.failures > 0 || s.throttleReplies > 0 }

// needsTestLocked reports whether a single connection must succeed before others are opened.
func (s *Site) needsTestLocked() bool { return s.isFailingLocked() || s.untested || s.unanswered > 1 }

// ExpireOutage forgets an outage that no attempt has confirmed lately, so that the next failure starts a new one. It
// does so only if isStale, which is called without locks, reports that no mail has been waiting for the destination.
func (s *Site) ExpireOutage(isStale func() bool) {
	s.mu.Lock()
	quiet := s.hasQuietOutageLocked()
	s.mu.Unlock()
	if !quiet || s.causes.IsDelegated() || !isStale() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasQuietOutageLocked() {
		return
	}
	s.untested = s.failures > 0
	s.failures = 0
	s.throttleReplies = 0
	s.resumed = false
	s.throttled = false
	s.broken = false
	s.unanswered = 0
	s.history = history{Delivered: s.history.Delivered}
}

// hasQuietOutageLocked reports whether the destination is in an outage, and has been idle since well after its backoff.
func (s *Site) hasQuietOutageLocked() bool {
	if !s.inOutageLocked() || s.active > 0 || s.hasJobs.Load() {
		return false
	}
	before := s.set.o.Now().Add(-2 * s.set.o.MaxBackoff)
	return s.lastGrant.Before(before) && s.backoffEndLocked().Before(before)
}

// outage is the verdict of a record, which the alerts about a hop report.
type outage struct {
	breaker.Refusal
	// ongoing is set if the hop is failing, and refused if it is a configured one that refuses this node.
	ongoing, refused bool
}

// currentOutage returns the destination's ongoing outage, or the zero value if there is none. Transactions that the
// circuit breaker blames on the hop take precedence over failed sessions.
func (s *Site) currentOutage() outage {
	if r, open := s.Breaker().Refusal(); open {
		return outage{Refusal: r, ongoing: true, refused: !s.Classify(r.Kind, r.Reply).IsDestinationLimit()}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.inOutageLocked() {
		return outage{}
	}
	f := s.lastFailure
	tlsAlert := f.Reply.Code == 0 && f.Kind != event.ErrorRouting &&
		strings.Contains(f.Reply.Text, "remote error: tls:") && strings.Contains(f.Reply.Text, "certificate") // crypto/tls has no type for these
	refused := s.target.Configured && (tlsAlert || breaker.Classify(f.Kind, s.Classify(f.Kind, f.Reply), f.Reply) == breaker.Access)
	return outage{Since: s.failingSince, Host: f.Host, Kind: f.Kind, Reply: f.Reply, ongoing: true, refused: refused}
}

// FailingSince returns when the destination started failing, or false if it is not failing.
func (s *Site) FailingSince() (time.Time, bool) {
	o := s.currentOutage()
	return o.Since, o.ongoing
}

// Refusal returns the reply with which a configured next hop refuses this node, in a transaction or while
// the session was set up. It returns false if the hop is not doing so.
func (s *Site) Refusal() (breaker.Refusal, bool) {
	o := s.currentOutage()
	return o.Refusal, o.refused
}
