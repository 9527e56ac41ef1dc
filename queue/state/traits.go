package state

import (
	"quorumta/mail"
	"quorumta/queue/state/keys"
)

// Traits are rare properties of a queued message that its status row reveals.
type Traits struct {
	// Held means that the message or a recipient is held, or that the message is suspended.
	Held bool
	// Doubted means that an attempt has ended in doubt.
	Doubted bool
}

// EachQueuedWith is like EachQueuedFrom, but also reports whether a message can have all of the needed traits. That
// costs far less than loading it.
func EachQueuedWith(r Reader, lo, hi mail.MessageID, needs Traits, f func(id mail.MessageID, possible bool) bool) {
	if needs == (Traits{}) {
		EachQueuedFrom(r, lo, hi, func(id mail.MessageID) bool { return f(id, true) })
		return
	}
	s := readShard(r)
	r.Scan(keys.IDKey(keys.Status, lo), keys.IDKey(keys.Status, hi), func(k, row []byte) bool {
		st := decodeRow(k, row, describeStatus)
		has := st.possibleTraits()
		has.Held = has.Held || s.suspends(st.exemptEra)
		// The key is one byte for the row type, followed by the ID.
		return f(mail.MessageID(k[1:]), (has.Held || !needs.Held) && (has.Doubted || !needs.Doubted))
	})
}

// possibleTraits returns the traits that the row does not rule out, apart from a suspension.
func (st *messageStatus) possibleTraits() Traits {
	if st.recipients.IsChunked() { // the recipients are in other rows
		return Traits{Held: true, Doubted: true}
	}
	has := Traits{Held: st.held}
	st.recipients.Each(func(_ uint32, p *Recipient) {
		has.Held = has.Held || p.Phase == Held
		has.Doubted = has.Doubted || p.InDoubtCount > 0
	})
	return has
}
