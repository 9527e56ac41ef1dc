package worker

import (
	"sync"
	"weak"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// largeMessageCache caches messages with very many recipients. Each attempt covers only a few of them, and rereading
// all recipients for each would take quadratic time. An entry lives as long as the message is referenced. It
// is safe for concurrent use.
type largeMessageCache struct {
	mu    sync.Mutex
	known map[mail.MessageID]weak.Pointer[state.Message]
}

// read returns the message for an attempt on the given recipients. The result is shared and must not be
// modified. The state of other recipients may be stale.
func (ms *largeMessageCache) read(q *queue.Leader, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	ms.mu.Lock()
	m := ms.known[id].Value()
	ms.mu.Unlock()
	if m != nil && q.IsUnchanged(m, recipients) {
		return m, true
	}
	m, ok := q.Message(id)
	if ok {
		ms.store(m)
	}
	return m, ok
}

// store caches m if it has enough recipients to be worth it.
func (ms *largeMessageCache) store(m *state.Message) {
	const minRecipients = 1000
	if len(m.Recipients) < minRecipients {
		return
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.known == nil {
		ms.known = map[mail.MessageID]weak.Pointer[state.Message]{}
	}
	for id, old := range ms.known {
		if old.Value() == nil {
			delete(ms.known, id)
		}
	}
	ms.known[m.Accepted.ID] = weak.Make(m)
}
