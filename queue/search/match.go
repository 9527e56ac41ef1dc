package search

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// InScope reports whether a message belongs to one of the scope's applications.
func InScope(s *syntax.Scope, a *event.Accepted) bool { return s == nil || s.Has(a.Owner().String()) }

// MatchesQueued reports whether a search for q would find a queued message at now, with Result.Queued set. history
// returns the message's records, and is called only if a term depends on them.
func MatchesQueued(q syntax.Query, queued *state.Message, history func() []state.Record, now time.Time) bool {
	m := &message{Message: &summary.Message{Accepted: &queued.Accepted, AcceptedAt: queued.At}}
	if !InScope(q.Scope, m.Accepted) || m.failsAnyTerm(q, dependsOnAcceptance, nil) {
		return false
	}
	if !SelectsRecipients(q) {
		return true
	}
	m, ok := summarize(history(), queued, now)
	if !ok {
		return false
	}
	_, ok = m.match(q, now)
	return ok && m.isQueuedFor(q)
}

// isQueuedFor reports whether a recipient that q names, or any if it names none, is still queued.
func (m *message) isQueuedFor(q syntax.Query) bool {
	_, ok := m.filter(m.selectRecipients(q), m.isQueued)
	return ok
}

// match reports whether the message satisfies all terms of q, and returns the recipients that q is about.
// Terms about delivery are tested on those recipients only.
func (m *message) match(q syntax.Query, now time.Time) (selected recipientSet, ok bool) {
	return m.matchAmong(q, nil, now)
}

// matchAmong is like match, but selects only from the given recipients.
func (m *message) matchAmong(q syntax.Query, candidates recipientSet, now time.Time) (selected recipientSet, ok bool) {
	if !InScope(q.Scope, m.Accepted) || m.lastRecordAt.Before(q.ChangedSince) || m.failsAnyTerm(q, isAboutMessage, nil) {
		return nil, false
	}
	selected = m.selectRecipients(q)
	if candidates != nil {
		selected, ok = m.filter(selected, func(n int) bool { return candidates[n] })
		if !ok {
			return nil, false
		}
	}
	if selected != nil && !slices.Contains(selected, true) {
		return nil, false
	}
	selected, ok = m.selectByState(q, selected, now)
	return selected, ok && !m.failsAnyTerm(q, isAboutAttempts, selected)
}

// failsAnyTerm reports whether the message fails one of the terms of q whose kind is to be tested.
func (m *message) failsAnyTerm(q syntax.Query, shouldTest func(syntax.Kind) bool, selected recipientSet) bool {
	return slices.ContainsFunc(q.Terms, func(t syntax.Term) bool { return shouldTest(t.Kind) && m.matchesTerm(&t, selected) == t.Negated })
}

// isAboutAttempts reports whether terms of a kind test the attempts for the selected recipients.
func isAboutAttempts(k syntax.Kind) bool {
	return k == syntax.Host || k == syntax.NextHop || k == syntax.Reply || k == syntax.Text
}

// isAboutMessage reports whether terms of a kind are tested on the whole message.
func isAboutMessage(k syntax.Kind) bool { return k != syntax.Is && !isAboutAttempts(k) }

// dependsOnAcceptance reports whether terms of a kind depend only on the Accepted event.
func dependsOnAcceptance(k syntax.Kind) bool {
	return isAboutMessage(k) && k != syntax.To && k != syntax.Address && k != syntax.DomainOrHost
}

// matchesTerm reports whether the message matches t, ignoring t.Negated. selectByState tests the "is:" terms.
func (m *message) matchesTerm(t *syntax.Term, selected recipientSet) bool {
	client := &m.Accepted.Client
	switch t.Kind {
	case syntax.Accepted:
		return !m.AcceptedAt.Before(t.From) && (t.Until.IsZero() || m.AcceptedAt.Before(t.Until))
	case syntax.ID:
		return string(m.Accepted.ID) == t.Text
	case syntax.HeaderID:
		return syntax.NormalizeMessageID(m.Accepted.HeaderID) == t.Text
	case syntax.Address:
		return m.matchesAuthor(t.Text) || m.matchesRecipient(t.Text) || syntax.NormalizeMessageID(m.Accepted.HeaderID) == t.Text
	case syntax.DomainOrHost:
		return m.matchesAuthor(t.Text) || m.matchesRecipient(t.Text) || m.matchesHost(t.Text, nil) || matchesClient(client, t.Text)
	case syntax.To:
		return m.matchesRecipient(t.Text)
	case syntax.From:
		return m.matchesSender(t.Text)
	case syntax.Host:
		return m.matchesHost(t.Text, selected)
	case syntax.NextHop: // selectRecipients has applied it
		return true
	case syntax.Client:
		return matchesClient(client, t.Text)
	case syntax.Login:
		return syntax.MatchesLogin(client.Login, t.Text)
	case syntax.App:
		return m.Accepted.IsVisibleTo(t.Text)
	case syntax.Application:
		return m.Accepted.Owner().String() == t.Text
	case syntax.Tag:
		return slices.ContainsFunc(m.Accepted.Application.Tags, func(tag mail.Var) bool {
			texts := syntax.TagTexts(tag)
			return slices.Contains(texts[:], t.Text)
		})
	case syntax.Subject:
		return syntax.ContainsWords(syntax.Normalize(m.subject()), t.Text)
	case syntax.Reply:
		return m.hasReply(t.Text, selected)
	case syntax.Text:
		return m.matchesTextOutsideReplies(t) || m.hasReply(t.Text, selected)
	}
	return false
}

// matchesTextOutsideReplies reports whether a Text term matches the subject, the author or a recipient.
func (m *message) matchesTextOutsideReplies(t *syntax.Term) bool {
	return syntax.ContainsWords(syntax.Normalize(m.subject()), t.Text) || (t.Word != "" && (m.matchesAuthor(t.Word) || m.matchesRecipient(t.Word)))
}

// matchesSender reports whether text names the envelope sender.
func (m *message) matchesSender(text string) bool {
	return syntax.MatchesAddress(m.Accepted.Envelope.From, text)
}

// matchesAuthor reports whether text names the envelope sender or the login.
func (m *message) matchesAuthor(text string) bool {
	return m.matchesSender(text) || syntax.MatchesLogin(m.Accepted.Client.Login, text)
}

// matchesRecipient reports whether text names any recipient.
func (m *message) matchesRecipient(text string) bool {
	return slices.ContainsFunc(m.Recipients, func(p summary.Recipient) bool { return syntax.MatchesAddress(p.Address, text) })
}

// matchesHost reports whether any attempt for the selected recipients went to the host that text names.
func (m *message) matchesHost(text string, selected recipientSet) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool { return a.wentTo(text) && selected.hasAny(a.recipients) })
}

// wentTo reports whether the attempt went to the given IP address, host name or a name under it.
func (a *attempt) wentTo(host string) bool {
	return a.IP == host || syntax.IsInDomain(mail.Fold(a.Host), host)
}

// matchesClient reports whether text is the client's IP address, or its host or HELO name or a parent domain
// of either.
func matchesClient(c *event.Client, text string) bool {
	return c.IP == text || syntax.IsInDomain(mail.Fold(c.Name), text) || syntax.IsInDomain(mail.Fold(c.Helo), text)
}

// hasReply reports whether any reply for the selected recipients contains the words in text.
func (m *message) hasReply(text string, selected recipientSet) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool {
		return selected.hasAny(a.recipients) && a.hasReply(text)
	})
}

// hasReply reports whether the attempt's reply, or our remark on it, contains the words in text.
func (a *attempt) hasReply(text string) bool {
	return syntax.ContainsWords(syntax.Normalize(event.JoinRemark(a.Reply, a.Remark).String()), text)
}

// lastAttempt returns the latest attempt for the selected recipients, or nil. Attempts at a host that q names
// are preferred.
func (m *message) lastAttempt(q syntax.Query, selected recipientSet) *attempt {
	var latestAtAnyHost *attempt
	for i := len(m.attempts) - 1; i >= 0; i-- {
		a := &m.attempts[i]
		if !selected.hasAny(a.recipients) {
			continue
		}
		if !slices.ContainsFunc(q.Terms, func(t syntax.Term) bool { return t.Kind == syntax.Host && !t.Negated && !a.wentTo(t.Text) }) {
			return a
		}
		latestAtAnyHost = cmp.Or(latestAtAnyHost, a)
	}
	return latestAtAnyHost
}

// isNamedBy reports whether q names the recipient.
func isNamedBy(r *summary.Recipient, q syntax.Query) bool {
	return slices.ContainsFunc(q.Terms, func(t syntax.Term) bool {
		byAddress := t.Kind == syntax.To || t.Kind == syntax.Address || t.Kind == syntax.DomainOrHost
		return !t.Negated && ((byAddress && syntax.MatchesAddress(r.Address, t.Text)) || (t.Word != "" && syntax.MatchesAddress(r.Address, t.Word)))
	})
}
