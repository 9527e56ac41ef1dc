package maillog

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxCached limits the number of cached recipients across all messages. Evicted messages are reloaded from the
// history.
const maxCached = 100_000

// maxWeight is the most that one message counts toward maxCached. Otherwise each DSN of a large mailing would evict it.
const maxWeight = maxCached / 10

// messageState holds the details of a message that later log lines repeat.
type messageState struct {
	from       mail.Address
	acceptedAt time.Time
	to         []recipient
	// term is the Raft term in which the entry was built. Events from other leaders are only in the history.
	term uint64
}

// recipient is one recipient of a message, at the same index as in the queue.
type recipient struct {
	address string
	// replaces is the index, plus one, of the recipient that this one replaces, or 0 for an original recipient.
	replaces int
	pending  bool
}

// weight returns how much the message counts toward maxCached.
func (m *messageState) weight() int { return min(len(m.to), maxWeight) }

// recipientAt returns the address of recipient n and, if it results from an alias, the original address. An
// invalid index yields "unknown".
func (m *messageState) recipientAt(n uint32) (address, original string) {
	if int(n) >= len(m.to) {
		return "unknown", ""
	}
	r := m.to[n]
	for up := r.replaces; up > 0; up = m.to[up-1].replaces {
		original = m.to[up-1].address
	}
	return r.address, original
}

// bouncedRecipients returns the recipients that e names, or else those that have no final outcome.
func (m *messageState) bouncedRecipients(e *event.Bounced) []uint32 {
	if len(e.Recipients) > 0 {
		return e.Recipients
	}
	var list []uint32
	for n := range m.to {
		if m.to[n].pending {
			list = append(list, uint32(n))
		}
	}
	return list
}

// apply updates the sender and recipients from a queue event.
func (m *messageState) apply(r state.Record) {
	switch e := r.Event.(type) {
	case *event.Accepted:
		m.from = e.Envelope.From
		m.acceptedAt = r.At
		for i := range e.Envelope.Recipients {
			m.to = append(m.to, recipient{address: e.Envelope.Recipients[i].Address.String(), pending: true})
		}
	case *event.Expanded:
		for i := range e.Children {
			name := e.Children[i].Item
			if name == "" {
				name = e.Children[i].Address.String()
			}
			m.to = append(m.to, recipient{address: name, replaces: m.index(e.Recipient) + 1, pending: true})
		}
		if !e.More {
			m.markDone([]uint32{e.Recipient})
		}
	case *event.Edited:
		m.markDone(e.Drop)
		for i := range e.Add {
			one := recipient{address: e.Add[i].Address.String(), pending: true}
			if n := e.Add[i].Replaces; n > 0 {
				one.replaces = m.index(n-1) + 1
				m.markDone([]uint32{n - 1})
			}
			m.to = append(m.to, one)
		}
	case *event.Delivered:
		m.markDone(e.Recipients)
	case *event.Failed:
		m.markDone(e.Recipients)
	case *event.Bounced:
		m.markDone(e.Recipients)
	case *event.Expired:
		m.markDone(e.Recipients)
	}
}

// index returns n as an int, or -1 if it is out of range.
func (m *messageState) index(n uint32) int {
	if int(n) < len(m.to) {
		return int(n)
	}
	return -1
}

// markDone marks the given recipients as having a final outcome.
func (m *messageState) markDone(list []uint32) {
	for _, n := range list {
		if int(n) < len(m.to) {
			m.to[n].pending = false
		}
	}
}

// messageCache caches the state of queued messages and evicts the oldest first. It is not safe for concurrent
// use.
type messageCache struct {
	history func(mail.MessageID) []state.Record
	all     map[mail.MessageID]*messageState
	order   []mail.MessageID // in insertion order, including completed messages
	size    int              // total weight
}

// stateAfter applies r to its message's state and returns that state, loading it from the history if
// necessary.
func (c *messageCache) stateAfter(r state.Record) *messageState {
	if m := c.all[r.ID]; m != nil && m.term == r.Term {
		oldWeight := m.weight()
		m.apply(r)
		c.size += m.weight() - oldWeight
		return m
	}
	c.evict(r.ID)
	m := &messageState{acceptedAt: r.ID.Time(), term: r.Term}
	if _, accepted := r.Event.(*event.Accepted); !accepted {
		c.replayHistory(m, r)
	}
	m.apply(r)
	c.insert(r.ID, m)
	return m
}

// replayHistory applies the events that precede r to m, for a message that was evicted or handled by another
// leader.
func (c *messageCache) replayHistory(m *messageState, r state.Record) {
	for _, old := range c.history(r.ID) {
		if !old.At.Before(r.At) && old.Event.Kind() == r.Event.Kind() {
			break
		}
		m.apply(old)
	}
}

// insert adds a message to the cache and evicts the oldest entries beyond maxCached.
func (c *messageCache) insert(id mail.MessageID, m *messageState) {
	if c.all == nil {
		c.all = map[mail.MessageID]*messageState{}
	}
	c.all[id] = m
	c.order = append(c.order, id)
	c.size += m.weight()
	for c.size > maxCached && len(c.order) > 1 {
		c.evict(c.order[0])
		c.order = c.order[1:]
	}
	if len(c.order) > 2*len(c.all)+maxCached/10 { // most entries in order are stale
		remaining := c.order[:0]
		for _, id := range c.order {
			if c.all[id] != nil {
				remaining = append(remaining, id)
			}
		}
		c.order = remaining
	}
}

// evict removes a message from the cache.
func (c *messageCache) evict(id mail.MessageID) {
	if m := c.all[id]; m != nil {
		c.size -= m.weight()
		delete(c.all, id)
	}
}
