package maillog

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// known is how many recipients are remembered, of all messages together; what is asked of
// others stands in the queue.
const known = 100_000

// letter is what later lines of a message say again.
type letter struct {
	from mail.Address
	at   time.Time
	to   []recipient
	// term is that of the leader that has told of it last. What another one did in between is in
	// the history alone.
	term uint64
}

// recipient is one of a message's, in the order of the queue.
type recipient struct {
	address string
	// instead is one more than the index of the one in whose place it comes; 0: nobody's.
	instead int
	open    bool
}

// of is a recipient by its index; an index that nobody has is said as such.
func (m *letter) of(n uint32) (address, given string) {
	if int(n) >= len(m.to) {
		return "unknown", ""
	}
	r := m.to[n]
	for up := r.instead; up > 0; up = m.to[up-1].instead {
		given = m.to[up-1].address
	}
	return r.address, given
}

// open are those about whom nothing final is known.
func (m *letter) open() []uint32 {
	var list []uint32
	for n := range m.to {
		if m.to[n].open {
			list = append(list, uint32(n))
		}
	}
	return list
}

// learn takes over what an event changes.
func (m *letter) learn(r state.Record) {
	switch e := r.Event.(type) {
	case *event.Accepted:
		m.from, m.at = e.Envelope.From, r.At
		for i := range e.Envelope.Recipients {
			m.to = append(m.to, recipient{address: e.Envelope.Recipients[i].Address.String(), open: true})
		}
	case *event.Expanded:
		for i := range e.Into {
			name := e.Into[i].Item
			if name == "" {
				name = e.Into[i].Address.String()
			}
			m.to = append(m.to, recipient{address: name, instead: m.index(e.Recipient) + 1, open: true})
		}
		if !e.More {
			m.close([]uint32{e.Recipient})
		}
	case *event.Edited:
		m.close(e.Drop)
		for i := range e.Add {
			one := recipient{address: e.Add[i].Address.String(), open: true}
			if n := e.Add[i].Instead; n > 0 {
				one.instead = m.index(n-1) + 1
				m.close([]uint32{n - 1})
			}
			m.to = append(m.to, one)
		}
	case *event.Delivered:
		m.close(e.Recipients)
	case *event.Failed:
		m.close(e.Recipients)
	case *event.Expired:
		m.close(e.Recipients)
	}
}

// index is that of a recipient; -1 where there is none.
func (m *letter) index(n uint32) int {
	if int(n) < len(m.to) {
		return int(n)
	}
	return -1
}

func (m *letter) close(list []uint32) {
	for _, n := range list {
		if int(n) < len(m.to) {
			m.to[n].open = false
		}
	}
}

// letters remember the open messages, as many as fit; the oldest go first. They belong to one
// goroutine.
type letters struct {
	past  func(mail.MessageID) []state.Record
	all   map[mail.MessageID]*letter
	order []mail.MessageID // as they came; ended ones are among them
	size  int              // recipients
}

// of is the message that a record is about, as it is with the record.
func (b *letters) of(r state.Record) *letter {
	if m := b.all[r.ID]; m != nil && m.term == r.Term {
		before := len(m.to)
		m.learn(r)
		b.size += len(m.to) - before
		return m
	}
	b.forget(r.ID)
	m := &letter{at: r.ID.Time(), term: r.Term}
	if _, born := r.Event.(*event.Accepted); !born {
		b.recall(m, r)
	}
	m.learn(r)
	b.keep(r.ID, m)
	return m
}

// recall reads what was before a record, of a message that another node has led so far, or that
// was forgotten.
func (b *letters) recall(m *letter, r state.Record) {
	for _, old := range b.past(r.ID) {
		if !old.At.Before(r.At) && old.Event.Kind() == r.Event.Kind() {
			break
		}
		m.learn(old)
	}
}

func (b *letters) keep(id mail.MessageID, m *letter) {
	if b.all == nil {
		b.all = map[mail.MessageID]*letter{}
	}
	b.all[id] = m
	b.order = append(b.order, id)
	b.size += len(m.to)
	for b.size > known && len(b.order) > 1 {
		b.forget(b.order[0])
		b.order = b.order[1:]
	}
	if len(b.order) > 2*len(b.all)+known/10 { // most have ended
		left := b.order[:0]
		for _, id := range b.order {
			if b.all[id] != nil {
				left = append(left, id)
			}
		}
		b.order = left
	}
}

func (b *letters) forget(id mail.MessageID) {
	if m := b.all[id]; m != nil {
		b.size -= len(m.to)
		delete(b.all, id)
	}
}
