package search

import (
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
)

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

// recordSandbox notes that a sandbox has replaced or dropped a recipient.
func (m *message) recordSandbox(e *event.Expanded) {
	m.updateQueued([]uint32{e.Recipient}, func(p *recipient) { p.sandboxed = true })
	if len(e.Children) > 0 {
		m.sandboxMailbox = e.Children[0].Recipient.Address
	}
}

// explainSandbox returns the reply of a search result, which starts with the action of a sandbox if that has kept the
// mail from one of the recipients. The state and the reply are then not those of the address that the result shows.
func (m *message) explainSandbox(reply string, s status) string {
	if _, ok := m.filter(s.determinedBy, func(n int) bool { return m.recipients[n].sandboxed }); !ok {
		return reply
	}
	action := "sandbox: outside recipients dropped"
	if !m.sandboxMailbox.IsNull() {
		action = "sandbox: outside recipients replaced by " + m.sandboxMailbox.String()
	}
	if reply == "" {
		return action
	}
	return action + "; " + reply
}
