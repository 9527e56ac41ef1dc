package worker

import (
	"runtime"
	"strings"
	"sync"
	"time"
	"weak"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// maxUncachedRecipients is the number of recipients above which a message is cached.
	maxUncachedRecipients = 100
	// A cached message stays in memory for retentionPerRecipient times its recipients after its last use, which is about
	// 20 times as long as it takes to load. maxRetainedRecipients limits the recipients of these messages, except for the first.
	retentionPerRecipient = 50 * time.Microsecond
	maxRetainedRecipients = 500_000
)

// largeMessageCache caches messages with very many recipients. Each attempt covers only a few of them, and rereading
// all recipients for each would take quadratic time. An entry lives as long as the message is referenced or retained. It
// is safe for concurrent use.
type largeMessageCache struct {
	mu      sync.Mutex // guards the other fields, and those of the entries
	entries map[mail.MessageID]*cachedMessage
	// retained counts the recipients of the retained messages.
	retained int
}

// cachedMessage is an entry of the cache.
type cachedMessage struct {
	message weak.Pointer[state.Message]
	// retained keeps the message in memory between attempts, until release fires.
	retained *state.Message
	release  *time.Timer
	// loading is closed when the message has been read again. It is nil while nobody reads it.
	loading chan struct{}
	// claims returns the claims of each recipient. It is nil until they are needed.
	claims func() map[uint32][]*event.Claimed
}

// read returns the message for an attempt on the given recipients. The result is shared and must not be
// modified. The state of other recipients may be stale.
func (c *largeMessageCache) read(q *leader.Leader, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	return c.readIf(q, id, recipients, func(m *state.Message) bool { return q.IsUnchanged(m, recipients) })
}

// readDelegated is like read for recipients that pass from node to node, which would otherwise make each node reload the
// message for each job. Their Phase, Attempt and Due may be stale.
func (c *largeMessageCache) readDelegated(q *leader.Leader, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	return c.readIf(q, id, recipients, func(m *state.Message) bool {
		_, current := q.DueAmong(m, recipients)
		return current
	})
}

// readIf returns the cached message if isCurrent accepts it, and otherwise loads it.
func (c *largeMessageCache) readIf(q *leader.Leader, id mail.MessageID, recipients []uint32, isCurrent func(*state.Message) bool) (*state.Message, bool) {
	for {
		e, m := c.lookup(id)
		if m != nil && isCurrent(m) {
			return m, true
		}
		if e == nil && !isLarge(q, id, recipients) {
			return q.Message(id)
		}
		if done := c.beginLoad(id, e); done != nil {
			defer done()
			m, ok := q.Message(id)
			if ok {
				c.store(m)
			}
			return m, ok
		}
	}
}

// isLarge reports whether a queued message has enough recipients to be cached.
func isLarge(q *leader.Leader, id mail.MessageID, recipients []uint32) bool {
	if len(recipients) > 0 && recipients[len(recipients)-1] >= maxUncachedRecipients {
		return true
	}
	_, exists := q.Phase(id, maxUncachedRecipients)
	return exists
}

// lookup returns the entry of a message, and the message if it is still in memory.
func (c *largeMessageCache) lookup(id mail.MessageID) (*cachedMessage, *state.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[id]
	if e == nil {
		return nil, nil
	}
	m := e.message.Value()
	if m != nil {
		c.retainLocked(e, m)
	}
	return e, m
}

// beginLoad lets one caller at a time replace the outdated entry seen, which may be nil: every worker loading its own
// copy would exhaust the memory. That caller must call done. Others wait for it and get nil, and must repeat the lookup.
func (c *largeMessageCache) beginLoad(id mail.MessageID, outdated *cachedMessage) (done func()) {
	c.mu.Lock()
	e := c.entries[id]
	if e != outdated {
		c.mu.Unlock()
		return nil
	}
	if e == nil {
		e = &cachedMessage{}
		c.setLocked(id, e)
	}
	if loading := e.loading; loading != nil {
		c.mu.Unlock()
		<-loading
		return nil
	}
	e.loading = make(chan struct{})
	c.mu.Unlock()
	return func() {
		c.remove(id, e) // in case nothing has replaced it
		close(e.loading)
	}
}

// store caches m if it has enough recipients to be worth it. It skips a message that cannot be decrypted yet.
func (c *largeMessageCache) store(m *state.Message) {
	if len(m.Recipients) <= maxUncachedRecipients || m.Accepted.HasEncryptedPrivateFields() {
		return
	}
	id := mail.MessageID(strings.Clone(string(m.Accepted.ID))) // a decoded string retains its neighbors
	e := &cachedMessage{message: weak.Make(m)}
	runtime.AddCleanup(m, func(e *cachedMessage) { c.remove(id, e) }, e)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLocked(id, e)
	c.retainLocked(e, m)
}

// setLocked replaces the entry of a message.
func (c *largeMessageCache) setLocked(id mail.MessageID, e *cachedMessage) {
	if old := c.entries[id]; old != nil {
		c.releaseLocked(old)
	}
	if c.entries == nil {
		c.entries = map[mail.MessageID]*cachedMessage{}
	}
	c.entries[id] = e
}

// remove deletes e, unless another entry has replaced it.
func (c *largeMessageCache) remove(id mail.MessageID, e *cachedMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[id] == e {
		c.releaseLocked(e)
		delete(c.entries, id)
	}
}

// retainLocked keeps the message of e in memory for a while, if there is space.
func (c *largeMessageCache) retainLocked(e *cachedMessage, m *state.Message) {
	retention := time.Duration(len(m.Recipients)) * retentionPerRecipient
	if e.retained != nil {
		e.release.Reset(retention)
		return
	}
	if c.retained > 0 && c.retained+len(m.Recipients) > maxRetainedRecipients {
		return
	}
	c.retained += len(m.Recipients)
	e.retained = m
	e.release = time.AfterFunc(retention, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.releaseLocked(e)
	})
}

// releaseLocked ends the retention of the message of e.
func (c *largeMessageCache) releaseLocked(e *cachedMessage) {
	if e.retained != nil {
		c.retained -= len(e.retained.Recipients)
		e.retained = nil
		e.release.Stop()
	}
}

// claims returns the claims of each recipient of m. It calls history only once for each cached version of a message.
func (c *largeMessageCache) claims(m *state.Message, history func() []state.Record) map[uint32][]*event.Claimed {
	load := func() map[uint32][]*event.Claimed {
		claims := map[uint32][]*event.Claimed{}
		for _, record := range history() {
			if e, ok := record.Event.(*event.Claimed); ok {
				for _, n := range e.Recipients {
					claims[n] = append(claims[n], e)
				}
			}
		}
		return claims
	}
	c.mu.Lock()
	if e := c.entries[m.Accepted.ID]; e != nil && e.message.Value() == m {
		if e.claims == nil {
			e.claims = sync.OnceValue(load)
		}
		load = e.claims
	}
	c.mu.Unlock()
	return load()
}
