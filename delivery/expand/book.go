package expand

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Book is a message of which many recipients are expanded one after the other: what
// each costs does not grow with what the message has. It belongs to one goroutine.
type Book struct {
	m *state.Message
	// own: the recipients are the book's, and may be changed.
	own bool
	// present counts the recipients that get the message, have got it or have failed,
	// by who they are; children are those in the place of each.
	present  map[who]int
	children map[uint32][]uint32
}

// NewBook begins with a message as it is on record. It is not changed.
func NewBook(m *state.Message) *Book {
	b := &Book{m: m, present: make(map[who]int, len(m.Recipients)), children: map[uint32][]uint32{}}
	for i := range m.Recipients {
		b.note(uint32(i))
	}
	return b
}

func (b *Book) note(n uint32) {
	r := &b.m.Recipients[n]
	if r.Phase != state.Expanded {
		b.present[whoIs(r.Address, r.Item)]++
	}
	if r.Parent > 0 {
		b.children[r.Parent-1] = append(b.children[r.Parent-1], n)
	}
}

// Take notes that the facts on a recipient are put on record.
func (b *Book) Take(parts []*event.Expanded) {
	if !b.own {
		m := *b.m
		m.Recipients = slices.Clone(m.Recipients)
		b.m, b.own = &m, true
	}
	for _, part := range parts {
		r := &b.m.Recipients[part.Recipient]
		r.Expansion = &state.Expansion{Router: part.Router, Handling: part.Handling}
		if !part.More && r.Phase != state.Expanded {
			b.present[whoIs(r.Address, r.Item)]--
			r.Close(state.Expanded)
		}
		for _, c := range part.Into {
			b.m.Recipients = append(b.m.Recipients, state.Recipient{
				Recipient: c.Recipient, Origin: state.Origin{Parent: part.Recipient + 1, Item: c.Item, Apart: c.Apart},
			})
			b.note(uint32(len(b.m.Recipients) - 1))
		}
	}
}

// known tells who need not come in the place of the n-th recipient: those that get
// the message, have got it or have failed. Of those that stand for others, and of
// those in whose place it is, the address may come again, but for what an earlier
// part of its expansion has brought.
func (b *Book) known(n uint32) func(who) bool {
	line := map[who]int{}
	for _, i := range append(b.m.Ancestors(n), n) {
		if r := &b.m.Recipients[i]; r.Phase != state.Expanded {
			line[whoIs(r.Address, r.Item)]++
		}
	}
	brought := map[who]bool{}
	for _, i := range b.children[n] {
		r := &b.m.Recipients[i]
		brought[whoIs(r.Address, r.Item)] = true
	}
	return func(w who) bool { return brought[w] || b.present[w] > line[w] }
}

// who tells recipients apart: an address has the mail once, whatever stands for
// it.
type who struct{ local, domain, item string }

// Key is one text for addresses and items that are the same recipient of a message.
func Key(a mail.Address, item string) string {
	w := whoIs(a, item)
	return w.local + "@" + w.domain + "\n" + w.item
}

// whoIs heeds the case of a local-part, for the mailboxes of Smith and smith may be
// two (RFC 5321, section 2.4); a domain is the same in all its spellings.
func whoIs(a mail.Address, item string) who {
	if !a.ASCII() {
		if name, err := a.HostName(); err == nil {
			a.Domain = name
		}
	}
	return who{a.Local, a.Domain, item}
}
