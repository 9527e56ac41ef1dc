package search

import (
	"cmp"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
)

// matches reports whether all terms hold of the message.
func (m *message) matches(q words.Query, now time.Time) bool {
	if m.last.Before(q.Touched) {
		return false
	}
	for i := range q.Terms {
		if t := &q.Terms[i]; m.has(t, now) == t.Not {
			return false
		}
	}
	return true
}

// has reports whether a term holds, whatever its Not says.
func (m *message) has(t *words.Term, now time.Time) bool {
	client := &m.born.Client
	switch t.Kind {
	case words.Accepted:
		return !m.at.Before(t.From) && (t.Until.IsZero() || m.at.Before(t.Until))
	case words.ID:
		return string(m.born.ID) == t.Text
	case words.HeaderID:
		return words.PlainID(m.born.HeaderID) == t.Text
	case words.Address:
		return m.from(t.Text) || m.to(t.Text) || words.PlainID(m.born.HeaderID) == t.Text
	case words.Place:
		return m.from(t.Text) || m.to(t.Text) || m.host(t.Text) || called(client, t.Text)
	case words.To:
		return m.to(t.Text)
	case words.From:
		return m.from(t.Text)
	case words.Host:
		return m.host(t.Text)
	case words.Client:
		return called(client, t.Text)
	case words.Login:
		return mail.Fold(client.Login) == t.Text
	case words.App:
		return mail.Fold(m.born.Application.Name) == t.Text
	case words.Tag:
		return slices.ContainsFunc(m.born.Application.Tags, func(tag mail.Var) bool {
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

func (m *message) from(text string) bool { return words.Names(m.born.Envelope.From, text) }

func (m *message) to(text string) bool {
	return slices.ContainsFunc(m.people, func(p person) bool { return words.Names(p.address, text) })
}

func (m *message) host(text string) bool {
	return slices.ContainsFunc(m.tried, func(a attempt) bool { return a.isAt(text) })
}

func (a *attempt) isAt(host string) bool { return a.IP == host || words.Below(mail.Fold(a.Host), host) }

// called reports whether a client has the address or the name.
func called(c *event.Client, text string) bool {
	return c.IP == text || words.Below(mail.Fold(c.Name), text) || words.Below(mail.Fold(c.Helo), text)
}

func (m *message) hasReply(text string) bool {
	return slices.ContainsFunc(m.tried, func(a attempt) bool {
		return words.Within(words.Plain(a.Reply.String()), text)
	})
}

// lastAttempt is the last attempt at a recipient or a host that a query names, or else the last of
// all; nil where there was none. Where the query names recipients, it is none at other recipients.
func (m *message) lastAttempt(q words.Query) *attempt {
	var anywhere *attempt
	named := slices.ContainsFunc(m.people, func(p person) bool { return p.wanted(q) })
	for i := len(m.tried) - 1; i >= 0; i-- {
		a := &m.tried[i]
		if named && !slices.ContainsFunc(a.recipients, func(n uint32) bool { return m.standsFor(n, q) }) {
			continue
		}
		if !slices.ContainsFunc(q.Terms, func(t words.Term) bool { return t.Kind == words.Host && !t.Not && !a.isAt(t.Text) }) {
			return a
		}
		anywhere = cmp.Or(anywhere, a)
	}
	return anywhere
}

// standsFor reports whether a query names a recipient, or one in whose place it has come.
func (m *message) standsFor(n uint32, q words.Query) bool {
	for int(n) < len(m.people) {
		p := &m.people[n]
		if p.wanted(q) {
			return true
		}
		if p.instead == 0 || p.instead > n {
			break
		}
		n = p.instead - 1
	}
	return false
}

// wanted reports whether a query names the recipient.
func (p *person) wanted(q words.Query) bool {
	return slices.ContainsFunc(q.Terms, func(t words.Term) bool {
		return !t.Not && slices.Contains([]words.Kind{words.To, words.Address, words.Place}, t.Kind) && words.Names(p.address, t.Text)
	})
}
