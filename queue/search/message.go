package search

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// Result is one message in a list of search results.
type Result struct {
	ID mail.MessageID `json:"id"`
	// At is the acceptance time. State is one of syntax.States, for the recipients that the query is about.
	At      time.Time `json:"at"`
	State   string    `json:"state"`
	From    string    `json:"from"`
	Subject string    `json:"subject,omitempty"`
	// To lists a few recipients, starting with those that the query names. Recipients is the number of
	// envelope recipients.
	To         []string `json:"to"`
	Recipients int      `json:"recipients"`
	// Host, Reply and RepliedAt describe the last attempt that explains State. NextAttempt is the time of the next one.
	Host        string    `json:"host,omitempty"`
	Reply       string    `json:"reply,omitempty"`
	RepliedAt   time.Time `json:"replied,omitzero"`
	NextAttempt time.Time `json:"next,omitzero"`
	// Owner is the application that the message belongs to.
	Owner string `json:"owner,omitempty"`
	// Queued is set if a recipient that the query names is still queued, even if State describes another one.
	Queued bool `json:"queued,omitempty"`
	// MayBeDelivered is set if the outcome of an attempt is unknown, although State is neither delivered nor in doubt.
	MayBeDelivered bool `json:"may_be_delivered,omitempty"`
	// Edited is set if an operator has added or replaced a recipient. To then has the new address instead of the old.
	Edited bool `json:"edited,omitempty"`
	// Resent is set if an operator has resent the message, and Dismissed if one has dismissed it as a dead letter.
	Resent    bool `json:"resent,omitempty"`
	Dismissed bool `json:"dismissed,omitempty"`
	// Omitted lists a few recipients that were rejected or discarded, and MoreOmitted counts the others.
	Omitted     []event.OmittedRecipient `json:"omitted,omitempty"`
	MoreOmitted int                      `json:"more_omitted,omitempty"`
	// Tags are the tags set by the submitting application.
	Tags map[string]string `json:"tags,omitempty"`
}

// maxListedRecipients is the number of recipients listed in Result.To.
const maxListedRecipients = 3

// attempt is the result of a delivery attempt for some recipients.
type attempt struct {
	event.Attempt
	recipients []uint32
	at         time.Time
}

// message is the searchable summary of a message's history.
type message struct {
	accepted   *event.Accepted
	acceptedAt time.Time
	recipients []recipient
	attempts   []attempt
	// lastRecordAt is the time of the newest record.
	lastRecordAt time.Time
	// resent and dismissed are set if the history has such a record.
	resent, dismissed bool
	// sandboxMailbox is the address that a sandbox has put in the place of recipients, if any.
	sandboxMailbox mail.Address
	// queued is the queued message, or nil once it has completed.
	queued *state.Message
}

// subject returns the decoded subject.
func (m *message) subject() string { return header.DecodeWords(m.accepted.Subject) }

// summarize replays a history into a message. It returns false if the history is not that of a message.
func summarize(history []state.Record) (*message, bool) {
	if len(history) == 0 {
		return nil, false
	}
	accepted, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil, false // an abandoned ID, or a shared key-value entry
	}
	m := &message{accepted: accepted, acceptedAt: history[0].At, lastRecordAt: history[len(history)-1].At, recipients: make([]recipient, 0, len(accepted.Envelope.Recipients))}
	for i := range accepted.Envelope.Recipients {
		r := &accepted.Envelope.Recipients[i]
		m.recipients = append(m.recipients, recipient{address: r.Address, isCopy: r.Copy, original: true})
	}
	for _, r := range history[1:] {
		m.apply(r)
	}
	return m, true
}

// failureStates lists the recipient states that determine a completed message's state, worst first.
var failureStates = []string{syntax.Failed, syntax.Expired, syntax.Bounced, syntax.Removed}

// status is the state of some recipients of a message.
type status struct {
	// name is one of syntax.States, and next the time of the next attempt.
	name        string
	nextAttempt time.Time
	// determinedBy holds the recipients that determine the state.
	determinedBy recipientSet
}

// status returns the state of the selected recipients at now: that of the queued ones if there are any, and
// otherwise the worst outcome.
func (m *message) status(selected recipientSet, now time.Time) status {
	if queued, ok := m.filter(selected, m.isQueued); ok {
		part := *m.queued
		inDoubt := false
		part.Recipients = nil
		for n := range queued {
			if queued[n] {
				part.Recipients = append(part.Recipients, m.queued.Recipients[n])
				inDoubt = inDoubt || m.recipients[n].inDoubt
			}
		}
		name, next := QueuedState(&part, inDoubt, now)
		return status{name, next, queued}
	}
	for _, end := range failureStates {
		if failed, ok := m.filter(selected, func(n int) bool { return m.stateOf(n, now) == end }); ok {
			return status{name: end, determinedBy: failed}
		}
	}
	return status{name: syntax.Delivered, determinedBy: selected}
}

// QueuedState returns the state of a queued message at now, one of syntax.States, and the time of its next
// attempt, or zero if none is scheduled. inDoubt means that an earlier attempt may have succeeded.
func QueuedState(m *state.Message, inDoubt bool, now time.Time) (name string, next time.Time) {
	for i := range m.Recipients {
		switch StateOf(m, i, now) {
		case syntax.Sending:
			return syntax.Sending, time.Time{}
		case syntax.Due, syntax.Deferred:
			if due := m.Recipients[i].Due; next.IsZero() || due.Before(next) {
				next = due
			}
		}
	}
	switch {
	case next.IsZero(): // all queued recipients are held
		return syntax.Held, next
	case inDoubt:
		return syntax.InDoubt, next
	case next.After(now):
		return syntax.Deferred, next
	}
	return syntax.Due, next
}

// result returns the message as a search result. Its state and last attempt are those of the selected
// recipients, and these are listed first.
func (m *message) result(q syntax.Query, selected recipientSet, now time.Time) Result {
	result := Result{
		ID: m.accepted.ID, At: m.acceptedAt, From: m.accepted.Envelope.From.String(), Subject: m.subject(),
		Recipients: len(m.accepted.Envelope.Recipients), To: []string{}, Owner: m.accepted.Owner().String(),
	}
	s := m.status(selected, now)
	result.State = s.name
	result.NextAttempt = s.nextAttempt
	omitted := m.accepted.Omitted
	result.Omitted = omitted[:min(len(omitted), maxListedRecipients)]
	result.MoreOmitted = len(omitted) - len(result.Omitted) + int(m.accepted.MoreOmitted)
	result.Queued = m.isQueuedFor(q)
	_, result.MayBeDelivered = m.filter(s.determinedBy, func(n int) bool { return m.mayBeDelivered(n, now) })
	result.Edited = slices.ContainsFunc(m.recipients, func(p recipient) bool { return p.edited })
	result.Resent = m.resent
	result.Dismissed = m.dismissed
	if tags := m.accepted.Application.Tags; len(tags) > 0 {
		result.Tags = make(map[string]string, len(tags))
		for _, tag := range tags {
			result.Tags[tag.Name] = tag.Text
		}
	}
	if last := m.lastAttempt(q, s.determinedBy); last != nil {
		result.RepliedAt = last.at
		result.Host = last.Host
		if result.Host == "" {
			result.Host = last.IP
		}
		result.Reply = last.Reply.Text
		if last.Reply.Code != 0 {
			result.Reply = last.Reply.String()
		}
	}
	result.Reply = m.explainSandbox(m.explainDiscard(result.Reply, q, s), s)
	// Two passes: first the recipients that q names or selects, then the others.
	for _, firstPass := range []bool{true, false} {
		for i := range m.recipients {
			if len(result.To) == maxListedRecipients {
				return result
			}
			p := &m.recipients[i]
			named := p.isNamedBy(q)
			given := p.original || p.edited
			listedFirst := (named && (p.replaced || selected.has(uint32(i)))) || (given && selected != nil && selected[i])
			if listedFirst == firstPass && (given || named) && !p.redirected {
				result.To = append(result.To, p.address.String())
			}
		}
	}
	return result
}
