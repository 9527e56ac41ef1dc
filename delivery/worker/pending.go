package worker

import (
	"strings"
	"sync"

	"quorumta/mail"
)

// maxPendingWaits limits the size of a PendingWaits. A further entry replaces a random one.
const maxPendingWaits = 20_000

// PendingWaits holds the waits of traced messages that leave no record in the queue. It is safe for concurrent use, and the
// zero value is ready.
type PendingWaits struct {
	mu    sync.Mutex
	waits map[mail.MessageID]Wait
}

// Put records why a message is waiting.
func (p *PendingWaits) Put(id mail.MessageID, w Wait) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waits == nil {
		p.waits = map[mail.MessageID]Wait{}
	}
	delete(p.waits, id)
	for other := range p.waits {
		if len(p.waits) < maxPendingWaits {
			break
		}
		delete(p.waits, other)
	}
	p.waits[mail.MessageID(strings.Clone(string(id)))] = w
}

// Take removes and returns the wait of a message.
func (p *PendingWaits) Take(id mail.MessageID) (Wait, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w, ok := p.waits[id]
	delete(p.waits, id)
	return w, ok
}
