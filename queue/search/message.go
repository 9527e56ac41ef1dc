package search

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// Result is one message in a list of search results.
type Result struct {
	ID mail.MessageID `json:"id"`
	// At is the acceptance time. State is that of the recipients that the query is about.
	At      time.Time     `json:"at"`
	State   summary.State `json:"state"`
	From    string        `json:"from"`
	Subject string        `json:"subject,omitempty"`
	// To lists a few recipients, starting with those that the query names. Recipients is the number of
	// envelope recipients.
	To         []string `json:"to"`
	Recipients int      `json:"recipients"`
	// Matching lists a few of the final recipients that the query is about, and Matched counts them, without blind copies
	// and the mailbox of a sandbox. States lists the states that "is:" would find among them.
	Matching []string        `json:"matching,omitempty"`
	Matched  int             `json:"matched,omitempty"`
	States   []summary.State `json:"states,omitempty"`
	// Reason says why a recipient has got no mail although nothing has failed. Remark is our own comment on Reply.
	Reason string `json:"why,omitempty"`
	Remark string `json:"remark,omitempty"`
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
	// MayBeDuplicate is set if a recipient may have got the message twice. Doubt is the cause of either, or of State.
	MayBeDuplicate bool          `json:"may_be_duplicate,omitempty"`
	Doubt          summary.Doubt `json:"doubt,omitempty"`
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
	*event.Attempt
	recipients []uint32
	at         time.Time
}

// message is the summary of a message, with what only searches need.
type message struct {
	*summary.Message
	attempts []attempt
	// lastRecordAt is the time of the newest record.
	lastRecordAt time.Time
	// queued is the queued message, or nil once it has completed.
	queued *state.Message
}

// subject returns the decoded subject.
func (m *message) subject() string { return header.DecodeWords(m.Accepted.Subject) }

// summarize returns a message at now, or false if the history is not that of a message. queued is nil if it has completed.
func summarize(history []state.Record, queued *state.Message, now time.Time) (*message, bool) {
	m := &message{Message: summary.At(history, queued, now), queued: queued}
	if m.Message == nil {
		return nil, false
	}
	for _, r := range history {
		m.lastRecordAt = r.At
		switch e := r.Event.(type) {
		case *event.Delivered:
			m.attempts = append(m.attempts, attempt{&e.Attempt, e.Recipients, r.At})
		case *event.Deferred:
			if e.Error != event.ErrorNone {
				m.attempts = append(m.attempts, attempt{&e.Attempt, e.Recipients, r.At})
			}
		case *event.Failed:
			m.attempts = append(m.attempts, attempt{&e.Attempt, e.Recipients, r.At})
		case *event.Expired:
			m.attempts = append(m.attempts, attempt{&e.Attempt, e.Recipients, r.At})
		case *event.BounceReceived:
			m.attempts = append(m.attempts, attempt{&event.Attempt{Host: e.Source.Reporter, Reply: e.Reply}, []uint32{e.Recipient}, r.At})
		}
	}
	return m, true
}

// outcomes lists the recipient states that determine a completed message's state, worst first.
var outcomes = []summary.State{summary.Failed, summary.Expired, summary.Bounced, summary.Removed, summary.Dropped, summary.Sandboxed, summary.Delivered}

// status is the state of some recipients of a message.
type status struct {
	name        summary.State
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
				inDoubt = inDoubt || m.Recipients[n].State == summary.InDoubt
			}
		}
		name, next := summary.QueuedState(&part, inDoubt, now)
		return status{name, next, queued}
	}
	readded := m.readdedRecipients(selected)
	for _, end := range outcomes {
		if ended, ok := m.filter(selected, func(n int) bool { return m.Recipients[n].State == end && !readded[n] }); ok {
			return status{name: end, determinedBy: ended}
		}
	}
	if m.isDeliveredToAll() { // the query names a redundant alias, whose members are among the others
		return status{name: summary.Delivered}
	}
	return status{name: summary.Expanded, determinedBy: selected}
}

// readdedRecipients returns the removed recipients whose address a later edit has added again, so that the outcome of
// that selected recipient is theirs.
func (m *message) readdedRecipients(selected recipientSet) (readded map[int]bool) {
	var added map[string]bool
	for n := len(m.Recipients) - 1; n >= 0; n-- {
		r := &m.Recipients[n]
		if r.State == summary.Removed && added[r.Address.Key()] {
			readded[n] = true
		}
		if r.Source != summary.FromEdit || !selected.has(uint32(n)) {
			continue
		}
		if added == nil {
			added = map[string]bool{}
			readded = map[int]bool{}
		}
		added[r.Address.Key()] = true
	}
	return readded
}

// isDeliveredToAll reports whether every final recipient has got the message.
func (m *message) isDeliveredToAll() bool {
	return !slices.ContainsFunc(m.Recipients, func(r summary.Recipient) bool { return r.IsFinal() && r.State != summary.Delivered })
}

// result returns the message as a search result. Its state and last attempt are those of the selected
// recipients, and these are listed first.
func (m *message) result(q syntax.Query, selected recipientSet, now time.Time) Result {
	s := m.status(selected, now)
	result := Result{
		ID: m.Accepted.ID, At: m.AcceptedAt, From: m.Accepted.Envelope.From.String(), Subject: m.subject(),
		Recipients: len(m.Accepted.Envelope.Recipients), To: m.listRecipients(q, selected), Owner: m.Accepted.Owner().String(),
		State: s.name, NextAttempt: s.nextAttempt, Queued: m.isQueuedFor(q), Resent: len(m.Resends) > 0, Dismissed: m.Dismissed,
	}
	omitted := m.Accepted.Omitted
	result.Omitted = omitted[:min(len(omitted), maxListedRecipients)]
	result.MoreOmitted = len(omitted) - len(result.Omitted) + int(m.Accepted.MoreOmitted)
	if tags := m.Accepted.Application.Tags; len(tags) > 0 {
		result.Tags = make(map[string]string, len(tags))
		for _, tag := range tags {
			result.Tags[tag.Name] = tag.Text
		}
	}
	if last := m.lastAttempt(q, s.determinedBy); last != nil {
		outcome := summary.Outcome{Attempt: last.Attempt}
		reply, remark := outcome.Quote()
		result.RepliedAt = last.at
		result.Host = outcome.Host()
		result.Reply = reply.Describe()
		result.Remark = remark
	}
	for n := range uint32(len(m.Recipients)) {
		result.Edited = result.Edited || m.Recipients[n].Source == summary.FromEdit
		if selected.has(n) {
			m.addToResult(&result, n, s.determinedBy.has(n))
		}
	}
	for _, name := range summary.States() {
		if _, ok := m.matchState(&syntax.Term{Kind: syntax.Is, Text: string(name)}, selected, now); ok {
			result.States = append(result.States, name)
		}
	}
	return result
}

// addToResult adds what a result says about the selected recipient n, which may be one that determines its state.
func (m *message) addToResult(result *Result, n uint32, determinesState bool) {
	r := &m.Recipients[n]
	if r.IsFinal() && !r.Caught && !r.Copy {
		result.Matched++
		if len(result.Matching) < maxListedRecipients {
			result.Matching = append(result.Matching, r.Address.String())
		}
	}
	if result.Reason == "" && (determinesState || r.State == summary.Sandboxed) && (r.IsFinal() || result.State == summary.Expanded) {
		result.Reason = m.Reason(n)
	}
	result.MayBeDelivered = result.MayBeDelivered || r.MayBeDelivered()
	result.MayBeDuplicate = result.MayBeDuplicate || r.MayBeDuplicate()
	result.Doubt = cmp.Or(result.Doubt, r.DoubtCause())
}

// listRecipients returns a few addresses: first those that q names or selects, then the others that the sender or an
// operator gave.
func (m *message) listRecipients(q syntax.Query, selected recipientSet) []string {
	to := []string{}
	for _, firstPass := range []bool{true, false} {
		for i := range m.Recipients {
			if len(to) == maxListedRecipients {
				return to
			}
			r := &m.Recipients[i]
			named := isNamedBy(r, q)
			given := r.Source == summary.FromEnvelope || r.Source == summary.FromEdit
			listedFirst := (named && (len(r.Children) > 0 || selected.has(uint32(i)))) || (given && selected != nil && selected[i])
			if listedFirst == firstPass && (given || named) && !r.Replaced {
				to = append(to, r.Address.String())
			}
		}
	}
	return to
}
