package worker

import (
	"sync"
	"weak"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// mailings are messages with very many recipients, as they were last read. Each
// attempt is for some of these, and to read all of them each time would take the
// longer the more there are. A message is kept as long as somebody works on it.
// Safe for concurrent use.
type mailings struct {
	mu    sync.Mutex
	known map[mail.MessageID]weak.Pointer[state.Message]
}

// read reads a message for an attempt at some of its recipients. It is shared:
// nobody changes it. What it says of others may be old.
func (s *mailings) read(q *queue.Office, id mail.MessageID, recipients []uint32) (*state.Message, bool) {
	s.mu.Lock()
	m := s.known[id].Value()
	s.mu.Unlock()
	if m != nil && q.Same(m, recipients) {
		return m, true
	}
	m, ok := q.Message(id)
	if ok {
		s.keep(m)
	}
	return m, ok
}

// keep has others use what was read, where that is worth while.
func (s *mailings) keep(m *state.Message) {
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
