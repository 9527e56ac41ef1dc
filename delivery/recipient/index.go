package recipient

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// ExpansionIndex indexes the recipients of a message for a series of expansions, so that the cost of each does not grow
// with the number of recipients. It is not safe for concurrent use.
type ExpansionIndex struct {
	m *state.Message
	// private is set once m is a private copy that may be modified.
	private bool
	// present counts the recipients that are not expanded (queued, delivered or failed), by key. children maps
	// each recipient to those that its expansion added.
	present  map[recipientKey]int
	children map[uint32][]uint32
	// removed counts those of the present recipients that an operator has removed. It is nil if there are none.
	removed map[recipientKey]int
	// excluded holds the addresses that no alias may reach: those that an operator has replaced, and those from Exclude.
	excluded map[recipientKey]bool
}

// NewExpansionIndex returns an ExpansionIndex for the committed state of a message. It never modifies m.
func NewExpansionIndex(m *state.Message) *ExpansionIndex {
	b := &ExpansionIndex{m: m, present: make(map[recipientKey]int, len(m.Recipients)), children: map[uint32][]uint32{}}
	for i := range m.Recipients {
		b.index(uint32(i))
	}
	return b
}

// Message returns the message with the expansions that have been applied. The caller must not modify it.
func (b *ExpansionIndex) Message() *state.Message { return b.m }

// index adds recipient n to the present and children maps.
func (b *ExpansionIndex) index(n uint32) {
	r := &b.m.Recipients[n]
	if r.Phase != state.Expanded {
		b.present[newRecipientKey(r.Address, r.Item)]++
	}
	if r.Phase == state.Removed {
		if b.removed == nil {
			b.removed = map[recipientKey]int{}
		}
		b.removed[newRecipientKey(r.Address, r.Item)]++
	}
	if r.Parent > 0 {
		b.children[r.Parent-1] = append(b.children[r.Parent-1], n)
		if parent := &b.m.Recipients[r.Parent-1]; parent.Expansion == nil {
			b.Exclude([]event.Child{{Recipient: parent.Recipient}})
		}
	}
}

// Exclude keeps recipients out of all further expansions, except those of their own addresses.
func (b *ExpansionIndex) Exclude(list []event.Child) {
	if b.excluded == nil {
		b.excluded = map[recipientKey]bool{}
	}
	for i := range list {
		b.excluded[newRecipientKey(list[i].Address, list[i].Item)] = true
	}
}

// Apply applies expansion events to the ExpansionIndex's copy of the message, as if they were committed.
func (b *ExpansionIndex) Apply(parts []*event.Expanded) {
	if !b.private {
		m := *b.m
		m.Recipients = slices.Clone(m.Recipients)
		b.m = &m
		b.private = true
	}
	for _, part := range parts {
		r := &b.m.Recipients[part.Recipient]
		r.Expansion = &state.Expansion{Router: part.Router, Handling: part.Handling}
		if !part.More && r.Phase != state.Expanded {
			b.present[newRecipientKey(r.Address, r.Item)]--
			r.Complete(state.Expanded)
		}
		for _, c := range part.Children {
			b.m.Recipients = append(b.m.Recipients, state.Recipient{
				Recipient: c.Recipient, Parent: part.Recipient + 1, Item: c.Item, SkipHandling: c.SkipHandling,
			})
			b.index(uint32(len(b.m.Recipients) - 1))
		}
	}
}

// duplicateFilter returns a function that reports whether a recipient must be omitted from the expansion of
// recipient n, because the message already has it. Expanded recipients, n itself and its ancestors do not
// count, unless an earlier part of this expansion added the same address.
func (b *ExpansionIndex) duplicateFilter(n uint32) func(recipientKey) bool {
	line := map[recipientKey]int{}
	own := map[recipientKey]bool{}
	for _, i := range append(b.m.Ancestors(n), n) {
		r := &b.m.Recipients[i]
		own[newRecipientKey(r.Address, r.Item)] = true
		if r.Phase != state.Expanded {
			line[newRecipientKey(r.Address, r.Item)]++
		}
	}
	added := map[recipientKey]bool{}
	for _, i := range b.children[n] {
		r := &b.m.Recipients[i]
		added[newRecipientKey(r.Address, r.Item)] = true
	}
	return func(w recipientKey) bool { return added[w] || b.present[w] > line[w] || (b.excluded[w] && !own[w]) }
}

// hasReceiver reports whether the message has a recipient that is neither expanded nor removed.
func (b *ExpansionIndex) hasReceiver(key recipientKey) bool { return b.present[key] > b.removed[key] }

// recipientKey identifies a recipient for deduplication. An address gets one copy, however many aliases lead
// to it.
type recipientKey struct{ local, domain, item string }

// DedupKey returns a string that is equal for address and item pairs that denote the same recipient.
func DedupKey(a mail.Address, item string) string {
	w := newRecipientKey(a, item)
	return w.local + "@" + w.domain + "\n" + w.item
}

// newRecipientKey returns the key for an address and item. The local part is case-sensitive, since Smith and
// smith may be different mailboxes (RFC 5321, section 2.4). An internationalized domain is converted to ASCII.
func newRecipientKey(a mail.Address, item string) recipientKey {
	if !a.IsASCII() {
		if name, err := a.HostName(); err == nil {
			a.Domain = name
		}
	}
	return recipientKey{a.Local, a.Domain, item}
}
