package search

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
)

// match reports whether the message satisfies all terms of q, and returns the recipients that q is about.
// Terms about delivery are tested on those recipients only.
func (m *message) match(q words.Query, now time.Time) (selected selection, ok bool) {
	fails := func(delivery bool) bool {
		return slices.ContainsFunc(q.Terms, func(t words.Term) bool {
			return isAboutDelivery(t.Kind) == delivery && m.matchesTerm(&t, selected, now) == t.Not
		})
	}
	if m.last.Before(q.Touched) || fails(false) {
		return nil, false
	}
	selected = m.selectRecipients(q)
	return selected, (selected == nil || slices.Contains(selected, true)) && !fails(true)
}

// isAboutDelivery reports whether terms of a kind can hold for one recipient of a message and not for another.
func isAboutDelivery(k words.Kind) bool {
	return k == words.Is || k == words.Host || k == words.Reply || k == words.Text
}

// matchesTerm reports whether the message matches t, ignoring t.Not.
func (m *message) matchesTerm(t *words.Term, selected selection, now time.Time) bool {
	client := &m.accepted.Client
	switch t.Kind {
	case words.Accepted:
		return !m.at.Before(t.From) && (t.Until.IsZero() || m.at.Before(t.Until))
	case words.ID:
		return string(m.accepted.ID) == t.Text
	case words.HeaderID:
		return words.PlainID(m.accepted.HeaderID) == t.Text
	case words.Address:
		return m.matchesSender(t.Text) || m.matchesRecipient(t.Text) || words.PlainID(m.accepted.HeaderID) == t.Text
	case words.Place:
		return m.matchesSender(t.Text) || m.matchesRecipient(t.Text) || m.matchesHost(t.Text, nil) || matchesClient(client, t.Text)
	case words.To:
		return m.matchesRecipient(t.Text)
	case words.From:
		return m.matchesSender(t.Text)
	case words.Host:
		return m.matchesHost(t.Text, selected)
	case words.Client:
		return matchesClient(client, t.Text)
	case words.Login:
		return mail.Fold(client.Login) == t.Text
	case words.App:
		return mail.Fold(m.accepted.Application.Name) == t.Text
	case words.Tag:
		return slices.ContainsFunc(m.accepted.Application.Tags, func(tag mail.Var) bool {
			texts := words.TagTexts(tag)
			return slices.Contains(texts[:], t.Text)
		})
	case words.Subject:
		return words.Within(words.Plain(m.subject()), t.Text)
	case words.Reply:
		return m.hasReply(t.Text, selected)
	case words.Text:
		return words.Within(words.Plain(m.subject()), t.Text) || m.hasReply(t.Text, selected)
	case words.Is:
		return words.IsIn(m.status(selected, now).name, t.Text)
	}
	return false
}

// matchesSender reports whether text names the envelope sender.
func (m *message) matchesSender(text string) bool { return words.Names(m.accepted.Envelope.From, text) }

// matchesRecipient reports whether text names any recipient.
func (m *message) matchesRecipient(text string) bool {
	return slices.ContainsFunc(m.recipients, func(p recipient) bool { return words.Names(p.address, text) })
}

// matchesHost reports whether any attempt for the selected recipients went to the host that text names.
func (m *message) matchesHost(text string, selected selection) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool { return a.isAt(text) && selected.hasAny(a.recipients) })
}

// isAt reports whether the attempt went to the given IP address, host name or a name under it.
func (a *attempt) isAt(host string) bool { return a.IP == host || words.Below(mail.Fold(a.Host), host) }

// matchesClient reports whether text is the client's IP address, or its host or HELO name or a parent domain
// of either.
func matchesClient(c *event.Client, text string) bool {
	return c.IP == text || words.Below(mail.Fold(c.Name), text) || words.Below(mail.Fold(c.Helo), text)
}

// hasReply reports whether any reply for the selected recipients contains the words in text.
func (m *message) hasReply(text string, selected selection) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool {
		return selected.hasAny(a.recipients) && words.Within(words.Plain(a.Reply.String()), text)
	})
}

// lastAttempt returns the latest attempt for the selected recipients, or nil. Attempts at a host that q names
// are preferred.
func (m *message) lastAttempt(q words.Query, selected selection) *attempt {
	var anywhere *attempt
	for i := len(m.attempts) - 1; i >= 0; i-- {
		a := &m.attempts[i]
		if !selected.hasAny(a.recipients) {
			continue
		}
		if !slices.ContainsFunc(q.Terms, func(t words.Term) bool { return t.Kind == words.Host && !t.Not && !a.isAt(t.Text) }) {
			return a
		}
		anywhere = cmp.Or(anywhere, a)
	}
	return anywhere
}

// namedBy reports whether q names the recipient.
func (r *recipient) namedBy(q words.Query) bool {
	return slices.ContainsFunc(q.Terms, func(t words.Term) bool {
		return !t.Not && slices.Contains([]words.Kind{words.To, words.Address, words.Place}, t.Kind) && words.Names(r.address, t.Text)
	})
}
