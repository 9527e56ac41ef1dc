package search

import (
	"slices"

	"quorumta/queue/search/words"
)

// selection marks some recipients of a message, by index. A nil selection has all of them.
type selection []bool

// has reports whether recipient n is selected.
func (s selection) has(n uint32) bool { return s == nil || int(n) < len(s) && s[n] }

// hasAny reports whether any of the recipients is selected.
func (s selection) hasAny(recipients []uint32) bool {
	return s == nil || slices.ContainsFunc(recipients, s.has)
}

// selectRecipients returns the recipients that q is about: those that it names and that were tried at a host
// that it names. A word that also matches the sender or the client is about the whole message.
func (m *message) selectRecipients(q words.Query) selection {
	var names, hosts []string
	byState := false
	for i := range q.Terms {
		switch t := &q.Terms[i]; {
		case t.Not:
		case t.Kind == words.Is:
			byState = true
		case t.Kind == words.Host:
			hosts = append(hosts, t.Text)
		case t.Kind == words.To:
			names = append(names, t.Text)
		case t.Kind != words.Address && t.Kind != words.Place, m.matchesSender(t.Text):
		case m.matchesRecipient(t.Text):
			names = append(names, t.Text)
		case t.Kind == words.Place && !matchesClient(&m.accepted.Client, t.Text):
			hosts = append(hosts, t.Text)
		}
	}
	var selected selection
	if len(names) > 0 {
		selected = m.selectNamed(names)
	}
	if len(hosts) > 0 {
		selected = m.selectTriedAt(hosts, selected, byState)
	}
	return selected
}

// selectNamed returns the recipients that have one of the names, and those that replaced them.
func (m *message) selectNamed(names []string) selection {
	named := make(selection, len(m.recipients))
	for i := range m.recipients {
		p := &m.recipients[i]
		named[i] = p.parent > 0 && named.has(p.parent-1) ||
			slices.ContainsFunc(names, func(name string) bool { return words.Names(p.address, name) })
	}
	return named
}

// selectTriedAt returns those of the given recipients that were tried at one of the hosts. With latest, a
// queued recipient counts only for the host of its last attempt, which is the host that it is waiting for.
func (m *message) selectTriedAt(hosts []string, among selection, latest bool) selection {
	tried := make(selection, len(m.recipients))
	for i := range m.attempts {
		a := &m.attempts[i]
		matchesHost := slices.ContainsFunc(hosts, a.isAt)
		for _, n := range a.recipients {
			if int(n) < len(tried) && among.has(n) && (matchesHost || latest && m.isQueued(int(n))) {
				tried[n] = matchesHost
			}
		}
	}
	return tried
}

// isQueued reports whether recipient n is still queued.
func (m *message) isQueued(n int) bool {
	return m.queued != nil && n < len(m.queued.Recipients) && m.queued.Recipients[n].Phase.Open()
}

// filter returns those of the given recipients for which keep is true, or false if there are none.
func (m *message) filter(among selection, keep func(n int) bool) (kept selection, ok bool) {
	for n := range m.recipients {
		if among.has(uint32(n)) && keep(n) {
			if kept == nil {
				kept = make(selection, len(m.recipients))
			}
			kept[n] = true
		}
	}
	return kept, kept != nil
}
