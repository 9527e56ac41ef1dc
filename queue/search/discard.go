package search

import "quorumta/queue/search/syntax"

// discardReply is the reply of the transport that drops mail.
const discardReply = "250 2.0.0 discarded"

// explainDiscard returns the reply of a search result, which names the router if that has dropped the mail. Such mail
// counts as delivered.
func (m *message) explainDiscard(reply string, q syntax.Query, s status) string {
	if reply == discardReply {
		return reply + " (router " + m.lastAttempt(q, s.determinedBy).Router + ")"
	}
	if reply != "" || s.name != syntax.Delivered {
		return reply
	}
	dropped, _ := m.filter(s.determinedBy, func(n int) bool { return m.recipients[n].droppedBy != "" })
	for n := range dropped {
		if !dropped[n] {
			continue
		}
		reply = "discarded by the router " + m.recipients[n].droppedBy
		if len(m.attempts) > 0 { // an expansion leaves out the addresses that the message has
			reply += ", unless its addresses were already recipients"
		}
		break
	}
	return reply
}
