package delivery

import (
	"slices"
	"sync"
	"time"

	"quorumta/delivery/window"
	"quorumta/mail"
)

// mostLatest bounds the memory of latest.
const mostLatest = 10_000

// latest are the messages that were put off as soon as they came, within the last seconds. Their
// host may have been back without anybody knowing, so they go before the backlog. The zero value is
// ready, and safe for concurrent use.
type latest struct {
	mu   sync.Mutex
	list []arrival // in the order in which they were put off
}

type arrival struct {
	id       mail.MessageID
	accepted time.Time
}

// add notes a message that is put off now.
func (l *latest) add(id mail.MessageID, accepted, now time.Time) {
	if now.Sub(accepted) >= window.Unnoticed {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	if n := len(l.list); n < mostLatest && (n == 0 || l.list[n-1].id != id) {
		l.list = append(l.list, arrival{id, accepted})
	}
}

// all lists them.
func (l *latest) all(now time.Time) []arrival {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	return slices.Clone(l.list)
}

func (l *latest) trimLocked(now time.Time) {
	for len(l.list) > 0 && now.Sub(l.list[0].accepted) >= window.Unnoticed {
		l.list = l.list[1:]
	}
}
