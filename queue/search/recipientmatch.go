package search

import (
	"slices"
	"time"

	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// SelectsRecipients reports whether q can be about only some recipients of a message, and so needs its history.
func SelectsRecipients(q syntax.Query) bool {
	return slices.ContainsFunc(q.Terms, func(t syntax.Term) bool { return !dependsOnAcceptance(t.Kind) })
}

// MatchRecipients returns a function that reports whether a search for q finds a message at now, and is about its
// recipient n. queued is nil if the message has completed. With q.Partial, a message that does not match exactly may match
// partly.
func MatchRecipients(q syntax.Query, history []state.Record, queued *state.Message, now time.Time) func(n uint32) bool {
	view := NewView(history, queued, q.HidesCopies())
	m, ok := summarize(view.History, view.Message, now)
	var selected recipientSet
	if ok {
		selected, ok = m.match(q, now)
		if !ok && q.Partial {
			selected, ok = m.matchPartly(q, now)
		}
	}
	if ok {
		selected, ok = m.selectByReply(q, selected)
	}
	return func(n uint32) bool {
		index, visible := view.Index(n)
		return ok && visible && selected.has(index)
	}
}

// selectByReply returns those of the given recipients that have got the replies that q asks for.
func (m *message) selectByReply(q syntax.Query, candidates recipientSet) (selected recipientSet, ok bool) {
	for _, t := range q.Terms {
		if t.Negated || (t.Kind != syntax.Reply && t.Kind != syntax.Text) || (t.Kind == syntax.Text && m.matchesTextOutsideReplies(&t)) {
			continue
		}
		replied := make(recipientSet, len(m.Recipients))
		for _, a := range m.attempts {
			if !a.hasReply(t.Text) {
				continue
			}
			for _, n := range a.recipients {
				if int(n) < len(replied) {
					replied[n] = true
				}
			}
		}
		candidates, ok = m.filter(candidates, func(n int) bool { return replied[n] })
		if !ok {
			return nil, false
		}
	}
	return candidates, true
}
