package worker

import (
	"slices"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// An attempt without a reply to the final dot is recorded as in doubt, so that the in_doubt setting decides about its
// retry. The node's path may be at fault, so the nodes take turns in making the retries. Whose turn it is follows from
// the message's history, and therefore survives restarts.

// inDoubtVariant is the Failure.Variant of such a retry.
const inDoubtVariant = "(in doubt)"

// isTimeoutOrDisconnect reports whether an error of this kind is a timeout or a lost connection.
func isTimeoutOrDisconnect(kind event.ErrorKind) bool {
	return kind == event.ErrorTimeout || kind == event.ErrorLost
}

// countInDoubt returns how many attempts for recipient n have ended in doubt on each node, and the node of the last
// attempt if that is among them.
func (p *Pool) countInDoubt(m *state.Message, n uint32) (counts map[string]int, last string) {
	if m.Recipients[n].InDoubtCount == 0 {
		return nil, ""
	}
	counts = map[string]int{}
	for _, record := range p.retryRecords(m) {
		switch e := record.Event.(type) {
		case *event.InDoubt:
			if slices.Contains(e.Recipients, n) {
				counts[e.By.Node]++
				last = e.By.Node
			}
		case *event.Deferred:
			if slices.Contains(e.Recipients, n) && (e.Attempt.Number != 0 || e.Attempt.Node != last) {
				last = ""
			}
		}
	}
	return counts, last
}

// retryRecords returns the Doubted and Deferred records of a message, at least up to the time at which m was read.
func (p *Pool) retryRecords(m *state.Message) []state.Record {
	id := m.Accepted.ID
	return p.largeMessages.retries(m, func() []state.Record {
		return slices.DeleteFunc(p.o.Queue.LocalHistory(id), func(r state.Record) bool {
			return r.Event.Kind() != event.KindInDoubt && r.Event.Kind() != event.KindDeferred
		})
	})
}

// TicketAfterDoubt returns a delegation ticket if the last attempt for recipient n was broken off after the final dot,
// and it is a helper's turn to retry it at s. Otherwise it returns nil. If that attempt was this node's, it also
// records the failure.
func (p *Pool) TicketAfterDoubt(s *site.Site, m *state.Message, n uint32) *Ticket {
	r := &m.Recipients[n]
	if p.o.Delegation.Send == nil || r.InDoubtCount == 0 || !isTimeoutOrDisconnect(r.Error) || p.isBlockedAt(s) {
		return nil
	}
	counts, last := p.countInDoubt(m, n)
	helpers, _ := p.o.Queue.DelegationCandidates(m.Accepted.ID.Shard())
	self := p.o.Process.Node
	hasTurn := func(helper string) bool { return last == self || counts[helper] < counts[self] }
	f := delegation.Failure{
		Cause: delegation.Cause{Key: s.Key()}, Stage: delegation.Transaction, Subject: "next hop " + r.Host,
		Reason: breaker.Quote(r.Reply), Summary: breaker.Quote(r.Reply), Variant: inDoubtVariant,
		Public: hopOf(s) == delegation.Public, Sticky: true, Sporadic: true,
	}
	if last == "" || !slices.ContainsFunc(helpers, hasTurn) || p.causes(f.Cause.Key).IsPaused(f) {
		return nil
	}
	if last == self {
		p.causes(f.Cause.Key).RecordFailure(f)
	}
	return &Ticket{Failure: f}
}

// isFirstDoubt reports whether v is the recipient's first attempt that was broken off after the final dot. Only its
// retry is made early, because each further one may be another duplicate.
func (a *Attempt) isFirstDoubt(v *outcome.Verdict) bool {
	return v.Outcome == outcome.InDoubt && isTimeoutOrDisconnect(v.Kind) && a.Message.Recipients[v.Recipient].InDoubtCount == 0
}
