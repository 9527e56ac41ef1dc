package delivery

import (
	"slices"
	"sync"
	"time"

	"quorumta/delivery/window"
	"quorumta/mail"
)

// maxLatest limits the number of entries in latest.
const maxLatest = 10_000

// latest lists the messages that were deferred right after arriving, within the last few seconds. Their host
// may already have recovered unnoticed, so they are flushed before the backlog. It is safe for concurrent use,
// and the zero value is ready.
type latest struct {
	mu   sync.Mutex
	list []arrival // in order of deferral
}

type arrival struct {
	id       mail.MessageID
	accepted time.Time
}

// add records a message that has just been deferred, if it is recent enough.
func (l *latest) add(id mail.MessageID, accepted, now time.Time) {
	if now.Sub(accepted) >= window.Unnoticed {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	if n := len(l.list); n < maxLatest && (n == 0 || l.list[n-1].id != id) {
		l.list = append(l.list, arrival{id, accepted})
	}
}

// all drops expired entries and returns a copy of the rest.
func (l *latest) all(now time.Time) []arrival {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	return slices.Clone(l.list)
}

// trimLocked drops expired entries from the front of the list.
func (l *latest) trimLocked(now time.Time) {
	for len(l.list) > 0 && now.Sub(l.list[0].accepted) >= window.Unnoticed {
		l.list = l.list[1:]
	}
}
