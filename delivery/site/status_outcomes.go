package site

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

// Outcomes is what a destination has recently done with its recipients, as seen by this node.
type Outcomes struct {
	// Delivered is the time of the last delivery, or zero.
	Delivered time.Time
	// Undelivered counts the recipients that were deferred or rejected after that, the first of them at Since.
	// Domains lists up to maxDomains of their domains.
	Undelivered int
	Since       time.Time
	Domains     []string
	// Times holds the times of the last maxTimes of those recipients, oldest first.
	Times []time.Time
	// Replies holds the latest failures of each kind, newest first.
	Replies []Undelivered
	// WaitingSince is when mail last began to wait for it, after none had.
	WaitingSince time.Time
}

// Undelivered describes recipients that a destination has deferred or rejected for the same reason.
type Undelivered struct {
	// Failure and At describe the last of Count failures.
	Failure Failure
	At      time.Time
	Count   int
	// Permanent is set for a rejection. PassedOn is set if another upstream may have taken the recipient.
	Permanent, PassedOn bool
	// Mailbox is set if the failure concerns only the recipient.
	Mailbox bool
	// Greylisted is set for greylisting, and First for the recipient's first attempt on any node.
	Greylisted, First bool
	// Limit is set by RecordFailure if the reply reports a limit on our rate or connections.
	Limit bool
	// Ordinary is set by RecordFailure if working destinations cause such failures too.
	Ordinary bool
	// Summary is the reply in a form that alerts may quote.
	Summary string
}

const (
	// Limits on the domains, times, replies and waiting recipients that a destination remembers.
	maxDomains = 4
	maxTimes   = 8
	maxReplies = 4
	maxWaiters = 32
	// failureTTL is how long a failure that left no mail waiting is still reported.
	// A change of the routers' hosts, a reroute or a resume clears it sooner.
	failureTTL = time.Hour
)

// history holds the counters behind a destination's Outcomes. The Site's mutex guards it.
type history struct {
	Outcomes
	// address is the last undelivered recipient.
	address mail.Address
	// superseded is set if an operator has changed the routing or resumed the destination since the last
	// failure.
	superseded bool
	// waiters is a sample of the recipients that are waiting for the destination.
	waiters []waiter
}

// waiter identifies a queued recipient and the failure that it was last known to have.
type waiter struct {
	id mail.MessageID
	n  uint32
	// failedAt is its LastFailed when it was sampled, and reply the reply that may have been committed since.
	failedAt time.Time
	reply    mail.Reply
}

// FindRecipient returns the status of recipient n of a queued message, or nil if it is held or has left the queue.
type FindRecipient func(id mail.MessageID, n uint32) *state.Recipient

// isWaiting reports whether the recipient is still queued, and has not been deferred elsewhere since it was sampled.
func (w *waiter) isWaiting(find FindRecipient) bool {
	r := find(w.id, w.n)
	if r == nil || !r.Phase.IsQueued() {
		return false
	}
	sameReply := r.Reply.Code == w.reply.Code && strings.Contains(w.reply.Text, r.Reply.Text) // stored replies are truncated, and lack our remark
	return sameReply || r.LastFailed.Equal(w.failedAt)
}

// RecordDelivery records that the destination has accepted a message.
func (s *Site) RecordDelivery() {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.history
	h.Delivered = s.set.o.Now()
	h.Undelivered = 0
	h.Since = time.Time{}
	h.Domains = nil
	h.Times = nil
}

// RecordFailure records that the destination has deferred or rejected recipient n of m. It fills in the time
// and count of u.
func (s *Site) RecordFailure(m *state.Message, n uint32, u Undelivered) {
	_, breakerOpen := s.Breaker().Refusal()
	u.Limit = u.Failure.Reply.Transient() && s.Classify(u.Failure.Kind, u.Failure.Reply).IsDestinationLimit()
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.history
	address := m.Recipients[n].Address
	u.At = s.set.o.Now()
	u.Count = 1
	unknownUser := u.Permanent && u.Mailbox
	common := u.Permanent || u.Mailbox || u.Greylisted
	u.Ordinary = unknownUser || (common && !breakerOpen)
	if h.Undelivered == 0 {
		h.Since = u.At
	}
	if h.Undelivered == 0 || address != h.address || !u.Mailbox { // one bad mailbox counts once
		h.Undelivered++
		h.Times = append(h.Times[max(0, len(h.Times)-maxTimes+1):], u.At)
	}
	if domain := mail.Fold(address.Domain); len(h.Domains) < maxDomains && !slices.Contains(h.Domains, domain) {
		h.Domains = append(h.Domains, strings.Clone(domain))
	}
	h.address = mail.Address{Local: strings.Clone(address.Local), Domain: strings.Clone(address.Domain)}
	h.superseded = false
	if i := slices.IndexFunc(h.Replies, u.resembles); i >= 0 {
		u.Count += h.Replies[i].Count
		h.Replies = slices.Delete(h.Replies, i, i+1)
	}
	h.Replies = slices.Insert(h.Replies[:min(len(h.Replies), maxReplies-1)], 0, u)
	if !u.Permanent {
		h.addWaiter(m, n, u.Failure.Reply, u.At)
	}
}

// resembles reports whether two failures have the same kind and codes.
func (u Undelivered) resembles(o Undelivered) bool {
	return u.Failure.Kind == o.Failure.Kind && u.Failure.Reply.Code == o.Failure.Reply.Code && u.Failure.Reply.Enhanced == o.Failure.Reply.Enhanced
}

// RecordWaiting records that recipient n of m is waiting for the destination, if that is failing.
func (s *Site) RecordWaiting(m *state.Message, n uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isFailingLocked() {
		s.history.addWaiter(m, n, s.lastFailure.Reply, s.set.o.Now())
	}
}

// addWaiter adds a recipient to the sample, which holds one recipient per message. In a full sample it
// replaces a random one.
func (h *history) addWaiter(m *state.Message, n uint32, reply mail.Reply, now time.Time) {
	if len(h.waiters) == 0 {
		h.WaitingSince = now
	}
	i := slices.IndexFunc(h.waiters, func(w waiter) bool { return w.id == m.Accepted.ID })
	if i < 0 && len(h.waiters) < maxWaiters {
		i = len(h.waiters)
		h.waiters = append(h.waiters, waiter{})
	} else if i < 0 {
		i = rand.IntN(maxWaiters)
	}
	h.waiters[i] = waiter{mail.MessageID(strings.Clone(string(m.Accepted.ID))), n, m.Recipients[n].LastFailed, reply}
}

// MarkFailuresSuperseded marks the failures of all destinations as predating the current routers.
func (s *Set) MarkFailuresSuperseded() {
	for _, one := range s.All() {
		one.mu.Lock()
		one.history.superseded = true
		one.mu.Unlock()
		one.Breaker().RetryAll()
	}
	for _, c := range s.allCauses() {
		c.Clear()
	}
}

// IsStale reports whether the destination's last failure is irrelevant, because another node delivers there or no mail
// is waiting for it. A failure that leaves no mail behind, such as a rejection, matters for failureTTL unless it is
// superseded. find is called without locks. Recipients that have stopped waiting are removed from the destination's
// history.
func (s *Site) IsStale(find FindRecipient) bool {
	if s.causes.IsDelegated() {
		return true
	}
	if _, open := s.Breaker().Refusal(); open {
		return false // the breaker closes when no mail is left
	}
	s.mu.Lock()
	h := &s.history
	significant := h.Undelivered == 0 && !s.inOutageLocked()
	if h.Undelivered > 0 && !h.superseded {
		last := &h.Replies[0]
		significant = (last.Permanent || last.PassedOn) && s.set.o.Now().Sub(last.At) < failureTTL
	}
	if significant {
		s.mu.Unlock()
		return false
	}
	waiters := slices.Clone(h.waiters)
	s.mu.Unlock()
	first := slices.IndexFunc(waiters, func(w waiter) bool { return w.isWaiting(find) })
	if first >= 0 {
		waiters = waiters[:first]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h.waiters = slices.DeleteFunc(h.waiters, func(w waiter) bool { return slices.Contains(waiters, w) })
	return len(h.waiters) == 0
}
