package search

import (
	"slices"
	"time"

	"quorumta/queue/search/syntax"
	"quorumta/queue/summary"
)

// recipientSet marks some recipients of a message, by index. A nil selection has all of them.
type recipientSet []bool

// has reports whether recipient n is selected.
func (s recipientSet) has(n uint32) bool { return s == nil || (int(n) < len(s) && s[n]) }

// hasAny reports whether any of the recipients is selected.
func (s recipientSet) hasAny(recipients []uint32) bool {
	return s == nil || slices.ContainsFunc(recipients, s.has)
}

// selectRecipients returns the recipients that q is about: those that it names, and that were tried at a host
// or wait for a next hop that it names. A word that also matches the sender, login, client or subject is about the whole message.
func (m *message) selectRecipients(q syntax.Query) recipientSet {
	var names, hosts []string
	byState := false
	for i := range q.Terms {
		t := &q.Terms[i]
		if t.Negated {
			continue
		}
		switch {
		case t.IsState():
			byState = true
		case t.Kind == syntax.Host:
			hosts = append(hosts, t.Text)
		case t.Kind == syntax.To:
			names = append(names, t.Text)
		case t.Word != "":
			if m.matchesRecipient(t.Word) && !m.matchesAuthor(t.Word) && !syntax.ContainsWords(syntax.Normalize(m.subject()), t.Text) {
				names = append(names, t.Word)
			}
		case t.Kind != syntax.Address && t.Kind != syntax.DomainOrHost, m.matchesAuthor(t.Text): // the term does not select recipients
		case m.matchesRecipient(t.Text):
			names = append(names, t.Text)
		case t.Kind == syntax.DomainOrHost && !matchesClient(&m.Accepted.Client, t.Text):
			hosts = append(hosts, t.Text)
		}
	}
	var selected recipientSet
	if len(names) > 0 {
		selected = m.selectWithReplacements(func(p *summary.Recipient) bool {
			return slices.ContainsFunc(names, func(name string) bool { return syntax.MatchesAddress(p.Address, name) })
		})
	}
	if len(hosts) > 0 {
		selected = m.selectTriedAt(hosts, selected, byState)
	}
	for i := range q.Terms {
		if t := &q.Terms[i]; t.Kind == syntax.NextHop {
			selected = m.selectWaitingFor(q.Hops, t.Text, selected)
		}
	}
	return selected
}

// selectWaitingFor returns those of the given recipients that wait for a next hop. There are none if filter is nil.
func (m *message) selectWaitingFor(filter syntax.HopFilter, hop string, candidates recipientSet) recipientSet {
	waiting := make(recipientSet, len(m.Recipients))
	if m.queued == nil || filter == nil {
		return waiting
	}
	for _, n := range filter(m.queued, hop) {
		if int(n) < len(waiting) {
			waiting[n] = candidates.has(n)
		}
	}
	return waiting
}

// selectByState tests the "is:" terms of q on the given recipients. It returns the recipients that are in all of
// the states or, if different recipients satisfy the terms, in any of them.
func (m *message) selectByState(q syntax.Query, candidates recipientSet, now time.Time) (selected recipientSet, ok bool) {
	var found []recipientSet
	for i := range q.Terms {
		if t := &q.Terms[i]; t.Kind == syntax.Is {
			matching, ok := m.matchState(t, candidates, now)
			if !ok {
				return nil, false
			}
			if t.IsState() {
				found = append(found, matching)
			}
		}
	}
	if len(found) == 0 {
		return candidates, true
	}
	satisfied := func(n int) (terms int) {
		for _, s := range found {
			if s.has(uint32(n)) {
				terms++
			}
		}
		return terms
	}
	selected, ok = m.filter(candidates, func(n int) bool { return satisfied(n) == len(found) })
	if ok {
		return selected, true
	}
	return m.filter(candidates, func(n int) bool { return satisfied(n) > 0 })
}

// matchState tests one "is:" term, and returns the recipients that satisfy it. A state needs one recipient, and
// its negation excludes a message that has one, so that "-is:held" never selects held mail. Completed is the negation
// of Queued, and "-is:delivered" needs one recipient that has not been delivered.
func (m *message) matchState(t *syntax.Term, candidates recipientSet, now time.Time) (recipientSet, bool) {
	text := t.Text
	negated := t.Negated
	switch {
	case text == syntax.Generated:
		return candidates, (m.Accepted.Cause != "" || m.Accepted.IsOnlyCopies()) != negated
	case text == syntax.Completed:
		text = syntax.Queued
		negated = !negated
	case text == string(summary.Delivered) && negated:
		return m.filter(candidates, func(n int) bool { return m.Recipients[n].IsFinal() && m.Recipients[n].State != summary.Delivered })
	}
	matching, ok := m.filter(candidates, func(n int) bool { return m.matchesState(n, text, candidates, now) })
	if !ok && text == string(summary.Delivered) && m.isDeliveredToAll() {
		matching, ok = m.filter(candidates, func(n int) bool { return m.Recipients[n].IsRedundant() })
	}
	if negated {
		return candidates, !ok
	}
	return matching, ok
}

// matchesState reports whether recipient n matches the value of an "is:" term. A recipient in doubt is also due or
// deferred. The mailbox of a sandbox does not make the mail that it has caught "delivered".
func (m *message) matchesState(n int, text string, candidates recipientSet, now time.Time) bool {
	switch r := &m.Recipients[n]; {
	case !r.IsFinal(), r.Caught && r.State == summary.Delivered && candidates.has(m.Origin(uint32(n))):
		return false
	case r.State == summary.InDoubt && m.isQueued(n) && string(summary.StateOf(m.queued, n, now)) == text:
		return true
	}
	return syntax.MatchesState(m.Recipients[n].State, text)
}

// selectWithReplacements returns the recipients that match, and those that replaced them.
func (m *message) selectWithReplacements(matches func(*summary.Recipient) bool) recipientSet {
	named := make(recipientSet, len(m.Recipients))
	for i := range m.Recipients {
		p := &m.Recipients[i]
		named[i] = (p.Parent > 0 && named.has(p.Parent-1)) || matches(p)
	}
	return named
}

// selectTriedAt returns those of the given recipients that were tried at one of the hosts. With latest, a
// queued recipient counts only for the host of its last attempt, which is the host that it is waiting for.
func (m *message) selectTriedAt(hosts []string, candidates recipientSet, latest bool) recipientSet {
	tried := make(recipientSet, len(m.Recipients))
	for i := range m.attempts {
		a := &m.attempts[i]
		matchesHost := slices.ContainsFunc(hosts, a.wentTo)
		for _, n := range a.recipients {
			if int(n) < len(tried) && candidates.has(n) && (matchesHost || (latest && m.isQueued(int(n)))) {
				tried[n] = matchesHost
			}
		}
	}
	return tried
}

// isQueued reports whether recipient n is still queued.
func (m *message) isQueued(n int) bool {
	return m.queued != nil && n < len(m.queued.Recipients) && m.queued.Recipients[n].Phase.IsQueued()
}

// filter returns those of the given recipients for which keep is true, or false if there are none.
func (m *message) filter(candidates recipientSet, keep func(n int) bool) (kept recipientSet, ok bool) {
	for n := range m.Recipients {
		if candidates.has(uint32(n)) && keep(n) {
			if kept == nil {
				kept = make(recipientSet, len(m.Recipients))
			}
			kept[n] = true
		}
	}
	return kept, kept != nil
}
