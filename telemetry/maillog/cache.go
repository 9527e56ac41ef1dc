package maillog

import (
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// maxCached limits the number of cached recipients across all messages. Evicted messages are reloaded from the
// history.
const maxCached = 100_000

// maxWeight is the most that one message counts toward maxCached. Otherwise each DSN of a large mailing would evict it.
const maxWeight = maxCached / 10

// messageState holds the details of a message that later log lines repeat.
type messageState struct {
	// Message has no Accepted, which would keep the content in memory.
	summary.Message
	from mail.Address
	// bounced lists the recipients that the latest Bounced event has completed.
	bounced []uint32
	// term is the Raft term in which the entry was built. Events from other leaders are only in the history.
	term uint64
}

// weight returns how much the message counts toward maxCached.
func (m *messageState) weight() int { return min(len(m.Recipients), maxWeight) }

// recipientAt returns the address of recipient n and, if it results from an alias, the original address. An
// invalid index yields "unknown".
func (m *messageState) recipientAt(n uint32) (address, original string) {
	if int(n) >= len(m.Recipients) {
		return "unknown", ""
	}
	if origin := m.Origin(n); origin != n {
		original = m.Recipients[origin].Name()
	}
	return m.Recipients[n].Name(), original
}

// apply updates the sender and recipients from a queue event.
func (m *messageState) apply(r state.Record) {
	switch e := r.Event.(type) {
	case *event.Accepted:
		m.from = e.Envelope.From
	case *event.Bounced:
		m.bounced = e.Recipients
		for n := range m.Recipients {
			if len(e.Recipients) == 0 && m.Recipients[n].State.IsQueued() {
				m.bounced = append(m.bounced, uint32(n))
			}
		}
	}
	m.Apply(r)
	m.Accepted = nil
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
	m := &messageState{AcceptedAt: r.ID.Time(), term: r.Term}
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
