package search

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
)

// matches reports whether the message satisfies all terms of q.
func (m *message) matches(q words.Query, now time.Time) bool {
	if m.last.Before(q.Touched) {
		return false
	}
	for i := range q.Terms {
		if t := &q.Terms[i]; m.matchesTerm(t, now) == t.Not {
			return false
		}
	}
	return true
}

// matchesTerm reports whether the message matches t, ignoring t.Not.
func (m *message) matchesTerm(t *words.Term, now time.Time) bool {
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
		return m.matchesSender(t.Text) || m.matchesRecipient(t.Text) || m.matchesHost(t.Text) || matchesClient(client, t.Text)
	case words.To:
		return m.matchesRecipient(t.Text)
	case words.From:
		return m.matchesSender(t.Text)
	case words.Host:
		return m.matchesHost(t.Text)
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
		return m.hasReply(t.Text)
	case words.Text:
		return words.Within(words.Plain(m.subject()), t.Text) || m.hasReply(t.Text)
	case words.Is:
		name, _ := m.state(now)
		return words.IsIn(name, t.Text)
	}
	return false
}

// matchesSender reports whether text names the envelope sender.
func (m *message) matchesSender(text string) bool { return words.Names(m.accepted.Envelope.From, text) }

// matchesRecipient reports whether text names any recipient.
func (m *message) matchesRecipient(text string) bool {
	return slices.ContainsFunc(m.recipients, func(p recipient) bool { return words.Names(p.address, text) })
}

// matchesHost reports whether any attempt went to the host that text names.
func (m *message) matchesHost(text string) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool { return a.isAt(text) })
}

// isAt reports whether the attempt went to the given IP address, host name or a name under it.
func (a *attempt) isAt(host string) bool { return a.IP == host || words.Below(mail.Fold(a.Host), host) }

// matchesClient reports whether text is the client's IP address, or its host or HELO name or a parent domain
// of either.
func matchesClient(c *event.Client, text string) bool {
	return c.IP == text || words.Below(mail.Fold(c.Name), text) || words.Below(mail.Fold(c.Helo), text)
}

// hasReply reports whether any attempt's reply contains the words in text.
func (m *message) hasReply(text string) bool {
	return slices.ContainsFunc(m.attempts, func(a attempt) bool {
		return words.Within(words.Plain(a.Reply.String()), text)
	})
}

// lastAttempt returns the latest attempt that is relevant to q, or nil. If q names recipients, only attempts
// for them count. Attempts at a host that q names are preferred.
func (m *message) lastAttempt(q words.Query) *attempt {
	var anywhere *attempt
	named := slices.ContainsFunc(m.recipients, func(p recipient) bool { return p.namedBy(q) })
	for i := len(m.attempts) - 1; i >= 0; i-- {
		a := &m.attempts[i]
		if named && !slices.ContainsFunc(a.recipients, func(n uint32) bool { return m.namedOrExpanded(n, q) }) {
			continue
		}
		if !slices.ContainsFunc(q.Terms, func(t words.Term) bool { return t.Kind == words.Host && !t.Not && !a.isAt(t.Text) }) {
			return a
		}
		anywhere = cmp.Or(anywhere, a)
	}
	return anywhere
}

// namedOrExpanded reports whether q names recipient n, or a recipient that n was expanded from.
func (m *message) namedOrExpanded(n uint32, q words.Query) bool {
	for int(n) < len(m.recipients) {
		p := &m.recipients[n]
		if p.namedBy(q) {
			return true
		}
		if p.parent == 0 || p.parent > n {
			break
		}
		n = p.parent - 1
	}
	return false
}

// namedBy reports whether q names the recipient.
func (p *recipient) namedBy(q words.Query) bool {
	return slices.ContainsFunc(q.Terms, func(t words.Term) bool {
		return !t.Not && slices.Contains([]words.Kind{words.To, words.Address, words.Place}, t.Kind) && words.Names(p.address, t.Text)
	})
}
