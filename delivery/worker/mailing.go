package worker

import (
	"sync"
	"weak"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// mailings caches messages with very many recipients. Each attempt covers only a few of them, and rereading
// all recipients for each would take quadratic time. An entry lives as long as the message is referenced. It
// is safe for concurrent use.
type mailings struct {
	mu    sync.Mutex
	known map[mail.MessageID]weak.Pointer[state.Message]
}

// read returns the message for an attempt on the given recipients. The result is shared and must not be
// modified. The state of other recipients may be stale.
func (s *mailings) read(q *queue.Leader, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	s.mu.Lock()
	m := s.known[id].Value()
	s.mu.Unlock()
	if m != nil && q.Same(m, recipients) {
		return m, true
	}
	m, ok := q.Message(id)
	if ok {
		s.store(m)
	}
	return m, ok
}

// store caches m if it has enough recipients to be worth it.
func (s *mailings) store(m *state.Message) {
	const many = 1000
	if len(m.Recipients) < many {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[mail.MessageID]weak.Pointer[state.Message]{}
	}
	for id, old := range s.known {
		if old.Value() == nil {
			delete(s.known, id)
		}
	}
	s.known[m.Accepted.ID] = weak.Make(m)
}
