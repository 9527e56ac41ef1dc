package delivery

import (
	"slices"
	"sync"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/mail"
)

// maxRecentArrivals limits the number of entries in latest.
const maxRecentArrivals = 10_000

// recentArrivals lists the messages that were deferred right after arriving, within the last few seconds. Their host
// may already have recovered unnoticed, so they are flushed before the backlog. It is safe for concurrent use,
// and the zero value is ready.
type recentArrivals struct {
	mu   sync.Mutex
	list []arrival // in order of deferral
}

type arrival struct {
	id       mail.MessageID
	accepted time.Time
}

// add records a message that has just been deferred, if it is recent enough.
func (l *recentArrivals) add(id mail.MessageID, accepted, now time.Time) {
	if now.Sub(accepted) >= activequeue.RecoveryDetectionDelay {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	if n := len(l.list); n < maxRecentArrivals && (n == 0 || l.list[n-1].id != id) {
		l.list = append(l.list, arrival{id, accepted})
	}
}

// all drops expired entries and returns a copy of the rest.
func (l *recentArrivals) all(now time.Time) []arrival {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(now)
	return slices.Clone(l.list)
}

// trimLocked drops expired entries from the front of the list.
func (l *recentArrivals) trimLocked(now time.Time) {
	for len(l.list) > 0 && now.Sub(l.list[0].accepted) >= activequeue.RecoveryDetectionDelay {
		l.list = l.list[1:]
	}
}
