package search

import (
	"time"

	"quorumta/mail"
	"quorumta/mail/encoded"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

// Found is a message in a list of what was found.
type Found struct {
	ID mail.MessageID `json:"id"`
	// At is when it was accepted, State one of words.States.
	At      time.Time `json:"at"`
	State   string    `json:"state"`
	From    string    `json:"from"`
	Subject string    `json:"subject,omitempty"`
	// To are some of the recipients, those first that were looked for; Recipients counts all.
	To         []string `json:"to"`
	Recipients int      `json:"recipients"`
	// Host, Reply and Replied are the last answer, Next is when it is tried next.
	Host    string    `json:"host,omitempty"`
	Reply   string    `json:"reply,omitempty"`
	Replied time.Time `json:"replied,omitzero"`
	Next    time.Time `json:"next,omitzero"`
	// Tags are an application's.
	Tags map[string]string `json:"tags,omitempty"`
}

// mostTo is how many recipients are named.
const mostTo = 3

// person is a recipient, and what became of it.
type person struct {
	address mail.Address
	phase   state.Phase
	// doubt: the last attempt may have reached it.
	doubt bool
	// first: it is one of the envelope.
	first bool
	// instead is the number of the one in whose place it has come, plus 1; 0: in nobody's.
	instead uint32
}

// attempt is a reply about some recipients.
type attempt struct {
	event.Attempt
	recipients []uint32
	at         time.Time
}

// message is what a history says of a message.
type message struct {
	born   *event.Accepted
	at     time.Time
	people []person
	tried  []attempt
	// last is when anything was recorded.
	last time.Time
	// open is nil once it has ended.
	open *state.Message
}

// subject is the subject as its author has written it.
func (m *message) subject() string { return encoded.Words(m.born.Subject) }

// read goes through a history. It reports false where it is not that of a message.
func read(history []state.Record) (*message, bool) {
	if len(history) == 0 {
		return nil, false
	}
	born, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil, false // of an abandoned id, or a note
	}
	m := &message{born: born, at: history[0].At, last: history[len(history)-1].At, people: make([]person, 0, len(born.Envelope.Recipients))}
	for i := range born.Envelope.Recipients {
		m.people = append(m.people, person{address: born.Envelope.Recipients[i].Address, first: true})
	}
	for _, r := range history[1:] {
		m.apply(r)
	}
	return m, true
}

func (m *message) apply(r state.Record) {
	switch e := r.Event.(type) {
	case *event.Doubted:
		m.each(e.Recipients, func(p *person) { p.doubt = true })
	case *event.Delivered:
		m.addAttempt(r.At, e.Recipients, state.Delivered, e.Attempt)
	case *event.Deferred:
		if e.Error != event.ErrorNone {
			m.addAttempt(r.At, e.Recipients, state.Pending, e.Attempt)
		}
	case *event.Failed:
		m.addAttempt(r.At, e.Recipients, state.Failed, e.Attempt)
	case *event.Expired:
		m.addAttempt(r.At, e.Recipients, state.Expired, e.Attempt)
	case *event.Removed:
		m.discard(state.Removed)
	case *event.Bounced:
		m.discard(state.Bounced)
	case *event.BounceReceived:
		m.tried = append(m.tried, attempt{event.Attempt{Host: e.Source.Reporter, Reply: e.Reply}, []uint32{e.Recipient}, r.At})
		if int(e.Recipient) < len(m.people) {
			m.people[e.Recipient].phase = state.Bounced
		}
	case *event.Expanded:
		if !e.More {
			m.each([]uint32{e.Recipient}, func(p *person) { p.phase = state.Expanded })
		}
		for i := range e.Into {
			m.people = append(m.people, person{address: e.Into[i].Address, instead: e.Recipient + 1})
		}
	case *event.Edited:
		m.each(e.Drop, func(p *person) { p.phase = state.Removed })
		for i := range e.Add {
			if e.Add[i].Instead > 0 {
				m.each([]uint32{e.Add[i].Instead - 1}, func(p *person) { p.phase = state.Expanded })
			}
			m.people = append(m.people, person{address: e.Add[i].Address, instead: e.Add[i].Instead})
		}
	}
}

// each changes those of the numbered recipients that are open.
func (m *message) each(numbers []uint32, change func(*person)) {
	for _, n := range numbers {
		if int(n) < len(m.people) && m.people[n].phase.Open() {
			change(&m.people[n])
		}
	}
}

func (m *message) addAttempt(at time.Time, numbers []uint32, phase state.Phase, a event.Attempt) {
	m.tried = append(m.tried, attempt{a, numbers, at})
	m.each(numbers, func(p *person) { p.phase, p.doubt = phase, false })
}

func (m *message) discard(phase state.Phase) {
	for i := range m.people {
		if m.people[i].phase.Open() {
			m.people[i].phase = phase
		}
	}
}

// sad are the ends that make a message's, the worst first.
var sad = []struct {
	phase state.Phase
	name  string
}{{state.Failed, words.Failed}, {state.Expired, words.Expired}, {state.Bounced, words.Bounced}, {state.Removed, words.Removed}}

// state is the message's at the time now, and when it is tried next.
func (m *message) state(now time.Time) (name string, next time.Time) {
	if m.open != nil {
		return Standing(m.open, m.doubts(), now)
	}
	for _, end := range sad {
		for i := range m.people {
			if m.people[i].phase == end.phase {
				return end.name, next
			}
		}
	}
	return words.Delivered, next
}

// doubts reports whether somebody may have got the message whom it is to be sent to again.
func (m *message) doubts() bool {
	for i := range m.people {
		if m.people[i].doubt && m.people[i].phase.Open() {
			return true
		}
	}
	return false
}

// Standing is the state of an open message at the time now, one of words.States, and when it is
// tried next: zero if that has no time. doubts: an attempt may have reached somebody.
func Standing(m *state.Message, doubts bool, now time.Time) (name string, next time.Time) {
	if m.Held || m.Suspended {
		return words.HeldBack, next
	}
	for i := range m.Recipients {
		switch r := &m.Recipients[i]; {
		case r.Phase == state.InFlight:
			return words.Sending, time.Time{}
		case r.Phase == state.Pending && (next.IsZero() || r.Due.Before(next)):
			next = r.Due
		}
	}
	switch {
	case next.IsZero(): // a rule holds all that are open
		return words.HeldBack, next
	case doubts:
		return words.InDoubt, next
	case next.After(now):
		return words.Deferred, next
	}
	return words.Due, next
}

// found is the message as a list has it. Recipients that q asks for come first.
func (m *message) found(q words.Query, now time.Time) Found {
	f := Found{
		ID: m.born.ID, At: m.at, From: m.born.Envelope.From.String(), Subject: m.subject(),
		Recipients: len(m.born.Envelope.Recipients), To: []string{},
	}
	f.State, f.Next = m.state(now)
	if tags := m.born.Application.Tags; len(tags) > 0 {
		f.Tags = make(map[string]string, len(tags))
		for _, tag := range tags {
			f.Tags[tag.Name] = tag.Text
		}
	}
	if last := m.lastAttempt(q); last != nil {
		f.Replied = last.at
		if f.Host = last.Host; f.Host == "" {
			f.Host = last.IP
		}
		if f.Reply = last.Reply.Text; last.Reply.Code != 0 {
			f.Reply = last.Reply.String()
		}
	}
	for _, wanted := range []bool{true, false} {
		for i := range m.people {
			if p := &m.people[i]; len(f.To) < mostTo && p.wanted(q) == wanted && (p.first || wanted) {
				f.To = append(f.To, p.address.String())
			}
		}
	}
	return f
}
