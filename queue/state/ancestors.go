package state

import "quorumta/mail"

// Ancestors returns the recipients that recipient n was expanded from, nearest first.
func (m *Message) Ancestors(n uint32) []uint32 {
	var list []uint32
	for p := m.Recipients[n].Parent; p != 0; p = m.Recipients[p-1].Parent {
		list = append(list, p-1)
	}
	return list
}

// Handling returns the delivery settings for recipient n: those from policy rules, combined with those from
// the routers that expanded its ancestors.
func (m *Message) Handling(n uint32) mail.Handling {
	line := append([]uint32{n}, m.Ancestors(n)...)
	var h mail.Handling
	for _, t := range m.PolicyActions(n) {
		h = h.Merge(t.Handling)
	}
	for i := len(line) - 1; i > 0; i-- {
		if e := m.Recipients[line[i]].Expansion; e != nil && !m.Recipients[line[i-1]].SkipHandling {
			h = h.Merge(e.Handling)
		}
	}
	return h
}

// QueuedAmong returns those of the given recipients that are still queued or, if the list is empty, all that are.
func (m *Message) QueuedAmong(recipients []uint32) (queued []uint32) {
	listed := indexSet(recipients)
	for n := range uint32(len(m.Recipients)) {
		if m.Recipients[n].Phase.IsQueued() && (len(listed) == 0 || listed[n]) {
			queued = append(queued, n)
		}
	}
	return queued
}
