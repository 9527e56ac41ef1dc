package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/state/keys"
)

// Claimable holds what the leader needs to know to claim recipients of a message.
type Claimable struct {
	// Attempts is the number of claims so far.
	Attempts uint32
	// HasOtherPending is true if other recipients are also pending.
	HasOtherPending bool
	// NotBefore is the earliest time at which all of the recipients may be transmitted, or zero.
	NotBefore time.Time
}

// LoadClaimable reports whether the recipients can be claimed: all of them are pending, and the message is neither
// held nor suspended. It reads only their rows, because a message can have very many recipients.
func LoadClaimable(r Reader, id mail.MessageID, recipients []uint32) (Claimable, bool) {
	st, s, ok := loadStatus(r, id)
	if !ok || st.held || len(recipients) == 0 || s.suspends(st.exemptEra) {
		return Claimable{}, false
	}
	c := Claimable{Attempts: st.attempts}
	for _, n := range recipients {
		p, ok := st.recipients.At(n)
		if !ok || p.Phase != Pending {
			return Claimable{}, false
		}
		if p.NotBefore.After(c.NotBefore) {
			c.NotBefore = p.NotBefore
		}
	}
	if !c.NotBefore.IsZero() {
		c.NotBefore = TimelineOf(r).dueToWall(c.NotBefore)
	}
	all := st.recipients.Summarize()
	c.HasOtherPending = int(all.Queued-all.InFlight-all.Held) > len(recipients)
	return c, true
}

// IsUnchanged reports whether a message that was loaded earlier is still up to date for delivery to the given
// recipients. It reads only their rows.
func IsUnchanged(r Reader, m *Message, recipients []uint32) bool {
	return compareRecipients(r, m, recipients, func(n uint32, p *Recipient, due time.Time) bool {
		old := &m.Recipients[n]
		return p.Phase == old.Phase && p.Attempt == old.Attempt && due.Equal(old.Due)
	})
}

// DueAmong returns those of the recipients that are pending and due at now. current is like the result of IsUnchanged,
// but ignores their Phase, Attempt and Due, which change when an attempt returns them without a result.
func DueAmong(r Reader, m *Message, recipients []uint32, now time.Time) (list []uint32, current bool) {
	current = compareRecipients(r, m, recipients, func(n uint32, p *Recipient, due time.Time) bool {
		if p.Phase == Pending && !due.After(now) {
			list = append(list, n)
		}
		return true
	})
	return list, current
}

// compareRecipients reports whether m has the stored holds and routes and the stored failures of the recipients, and
// whether matches accepts each stored recipient and its due time.
func compareRecipients(r Reader, m *Message, recipients []uint32, matches func(n uint32, p *Recipient, due time.Time) bool) bool {
	st, s, ok := loadStatus(r, m.Accepted.ID)
	if !ok || !st.matchesHeld(m.Held) || s.suspends(st.exemptEra) != m.Suspended {
		return false
	}
	if st.reroutes != m.Reroutes || !st.hasRoutesOf(m, recipients) { // a helper compares Reroutes with the leader's
		return false
	}
	timeline := TimelineOf(r)
	for _, n := range recipients {
		p, ok := st.recipients.At(n)
		if !ok || int(n) >= len(m.Recipients) {
			return false
		}
		old := &m.Recipients[n]
		if p.Tries != old.Tries || p.InDoubtCount != old.InDoubtCount || p.WarningCount != old.WarningCount ||
			!matches(n, p, timeline.recipientDue(p.Due, &m.Accepted)) {
			return false
		}
	}
	return true
}

// IsDeliverable reports whether a message that was loaded earlier is still deliverable to the recipients: it is
// queued, not held or suspended, and they have not been rerouted since.
func IsDeliverable(r Reader, m *Message, recipients []uint32) bool {
	st, s, ok := loadStatus(r, m.Accepted.ID)
	return ok && !st.held && !s.suspends(st.exemptEra) && st.hasRoutesOf(m, recipients)
}

// ReroutedRecipients returns those of the recipients that have been rerouted since the message was loaded, if it is still queued.
func ReroutedRecipients(r Reader, m *Message, recipients []uint32) (rerouted []uint32) {
	st, _, ok := loadStatus(r, m.Accepted.ID)
	for i, n := range recipients {
		if ok && !st.hasRoutesOf(m, recipients[i:i+1]) {
			rerouted = append(rerouted, n)
		}
	}
	return rerouted
}

// PhaseOf returns the phase of recipient n of a queued message.
func PhaseOf(r Reader, id mail.MessageID, n uint32) (Phase, bool) {
	st, _, ok := loadStatus(r, id)
	if !ok {
		return 0, false
	}
	p, ok := st.recipients.At(n)
	if !ok {
		return 0, false
	}
	return p.Phase, true
}

// maxDecodedTwice is the size above which a status row is taken to belong to a chunked list without decoding it first.
const maxDecodedTwice = 2 << 10

// loadStatus returns a queued message's status and the shard's row. Recipient rows are read on demand.
func loadStatus(r Reader, id mail.MessageID) (*messageStatus, *shardRow, bool) {
	key := keys.IDKey(keys.Status, id)
	rows := readRows(r, key, keys.ShardKey())
	if rows[0] == nil {
		return nil, nil, false
	}
	_, cached := r.(RowCache)
	if cached && len(rows[0]) > maxDecodedTwice {
		return loadStatus(struct{ Reader }{r}, id)
	}
	generation := new(codec.Fields)
	st := new(messageStatus) // decodeRow would allocate it twice
	panicIfCorrupt(key, codec.DecodeWith(generation, rows[0], st, describeStatus))
	if cached && st.recipients.IsChunked() { // the other rows must come from the same snapshot
		return loadStatus(struct{ Reader }{r}, id)
	}
	st.recipients.Bind(id, rowSource{Rows: r, Decoder: generation})
	return st, decodeShard(r, rows[1]), true
}

// decodeShard returns the decoded form of the shard's row, which is shared and must not be modified. The row
// changes once per entry, but is read several times for each message.
func decodeShard(r Reader, row []byte) *shardRow {
	key := keys.ShardKey()
	cache, cached := r.(RowCache)
	if cached {
		if s, ok := cache.Decoded(key, row).(*shardRow); ok {
			return s
		}
	}
	s := new(shardRow)
	panicIfCorrupt(key, codec.Decode(row, s, describeShard))
	if cached {
		cache.SetDecoded(key, row, s)
	}
	return s
}
