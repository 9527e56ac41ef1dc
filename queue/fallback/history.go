package fallback

import (
	"maps"
	"slices"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// history is what has happened to a message, without the attempts that had no effect. Its events carry no content.
type history struct {
	accepted   *event.Accepted
	acceptedAt time.Time
	// journal is the message's journal report, or nil.
	journal *event.Accepted
	dsns    []*event.Accepted
	// outcomes holds the expansions, and each delivery after a claim of its own. attempts counts these claims.
	outcomes     []event.Event
	outcomeBytes int
	attempts     uint32
	// claimed holds the recipients that may have been sent the final dot, and whose outcome is not known.
	claimed map[uint32]bool
	// unanswered holds the deferrals of those among them whose host has not answered the dot.
	unanswered []*event.Deferred
	// incomplete is set if events may be missing, which puts all pending recipients in doubt.
	incomplete bool
}

// Groups returns the event groups that add the message and its reports to a shard, without their content. The first
// has the message, its outcomes and its journal report. Each DSN has a group of its own.
func (h *history) Groups() []event.Group {
	events := slices.Concat([]event.Event{new(*h.accepted)}, h.outcomes)
	if inDoubt := h.inDoubt(); len(inDoubt) > 0 { // last, because the doubt may hold the message
		claim := h.nextClaim(inDoubt)
		events = append(events, claim, &event.InDoubt{Number: claim.Number, Recipients: inDoubt, By: claim.By})
	}
	for _, e := range h.unanswered {
		firm := *e
		firm.Firm = true // the file lacks the field, so that the previous release can read it
		events = append(events, &firm)
	}
	if h.journal != nil {
		events = append(events, new(*h.journal))
	}
	groups := []event.Group{{ID: h.accepted.ID, At: h.acceptedAt, Events: events}}
	for _, dsn := range h.dsns {
		groups = append(groups, event.Group{ID: dsn.ID, At: h.acceptedAt, Events: []event.Event{new(*dsn)}})
	}
	return groups
}

// apply adds an event of the file. The attempt numbers in the file are ignored.
func (h *history) apply(e event.Event, at time.Time) {
	switch e := e.(type) {
	case *event.Accepted:
		h.addMessage(*e, at)
	case *event.Expanded:
		h.addOutcome(e)
	case *event.Claimed:
		for _, n := range e.Recipients {
			h.claimed[n] = true
		}
	case *event.Deferred:
		h.unanswered = append(h.unanswered, e)
	case *event.Returned:
		h.releaseClaims(e.Recipients)
	case *event.Delivered:
		h.releaseClaims(e.Recipients)
		claim := h.nextClaim(e.Recipients)
		h.attempts = claim.Number
		delivered := *e
		delivered.Attempt.Number = claim.Number
		h.addOutcome(claim, &delivered)
	}
}

// addMessage adds the message itself or one of its reports.
func (h *history) addMessage(a event.Accepted, at time.Time) {
	a.Content = nil
	switch {
	case h.accepted == nil:
		h.accepted = &a
		h.acceptedAt = at
	case a.Journal:
		h.journal = &a
	default:
		h.dsns = append(h.dsns, &a)
	}
}

// addOutcome adds events that the cluster must learn.
func (h *history) addOutcome(events ...event.Event) {
	h.outcomes = append(h.outcomes, events...)
	h.outcomeBytes += encodedSize(events)
}

// encodedSize returns the bytes that events take in a log entry.
func encodedSize(events []event.Event) int {
	return len(event.Encode(event.Entry{Groups: []event.Group{{Events: events}}}))
}

// releaseClaims ends the claims on recipients.
func (h *history) releaseClaims(recipients []uint32) {
	for _, n := range recipients {
		delete(h.claimed, n)
	}
}

// nextClaim returns the claim that may follow the outcomes.
func (h *history) nextClaim(recipients []uint32) *event.Claimed {
	return &event.Claimed{Number: h.attempts + 1, Recipients: recipients, By: h.accepted.Submitter.Process}
}

// inDoubt returns the recipients that may have the message although no delivery is recorded.
func (h *history) inDoubt() []uint32 {
	if h.incomplete {
		m, _ := h.replay()
		return pendingRecipients(m)
	}
	return slices.Sorted(maps.Keys(h.claimed))
}

// replay returns the message's state, or nil if it has completed, and the rows of a shard that holds only this state.
// The rows may be read concurrently.
func (h *history) replay() (*state.Message, *state.MemoryRows) {
	a := h.accepted
	withoutContent := &event.Accepted{ID: a.ID, Envelope: a.Envelope, Due: a.Due, PolicyActions: a.PolicyActions}
	g := event.Group{ID: a.ID, At: h.acceptedAt, Events: slices.Concat([]event.Event{withoutContent}, h.outcomes)}
	rows := new(state.MemoryRows)
	state.Apply(rows, rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})
	rows.Scan(nil, nil, func(_, _ []byte) bool { return false }) // sorts the keys, so that later scans only read
	m, queued := state.Load(rows, a.ID)
	if !queued {
		return nil, rows
	}
	m.Accepted = *a
	return m, rows
}

// pendingRecipients returns the recipients that are neither completed nor held. m may be nil.
func pendingRecipients(m *state.Message) (pending []uint32) {
	if m == nil {
		return nil
	}
	for n := range m.Recipients {
		if m.Recipients[n].Phase == state.Pending {
			pending = append(pending, uint32(n))
		}
	}
	return pending
}
