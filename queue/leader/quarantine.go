package leader

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	// quarantineHolder is the HeldBy value of a quarantined message. Such a message is never thawed or expired.
	quarantineHolder = "quorumta quarantine"
	// maxQuarantinedListed limits the result of Quarantined, because each message becomes a time series.
	maxQuarantinedListed = 20
	// A new leader reads the queue in pages of quarantinePageSize messages, with quarantinePause between them.
	quarantinePageSize = 500
	quarantinePause    = 50 * time.Millisecond
)

// quarantineSet holds the messages that a leader has seen in quarantine. It is safe for concurrent use.
type quarantineSet struct {
	mu  sync.Mutex
	ids map[mail.MessageID]bool
}

// add records a message if holder is the quarantine.
func (s *quarantineSet) add(id mail.MessageID, holder string) {
	if holder != quarantineHolder {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids == nil {
		s.ids = map[mail.MessageID]bool{}
	}
	s.ids[mail.MessageID(strings.Clone(string(id)))] = true // the ID may share memory with a log entry
}

// sorted returns the messages, oldest first.
func (s *quarantineSet) sorted() []mail.MessageID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.ids))
}

// Quarantined returns the oldest messages that are held because they have crashed several processes.
func (l *Leader) Quarantined() (ids []mail.MessageID) {
	v := l.opt.View(l.shard)
	defer v.Close()
	for _, id := range l.quarantine.sorted() {
		if state.HolderOf(v, id) == quarantineHolder {
			ids = append(ids, id)
		}
		if len(ids) == maxQuarantinedListed {
			break
		}
	}
	return ids
}

// findQuarantined scans the queue once for the messages that earlier leaders have quarantined.
func (l *Leader) findQuarantined(ctx context.Context) {
	var after mail.MessageID
	for {
		var held []state.HeldMessage
		held, after = l.HeldMessages(after, quarantinePageSize)
		for _, h := range held {
			l.quarantine.add(h.Message.Accepted.ID, h.Message.HeldBy)
		}
		if after == "" || !timeutil.Sleep(ctx, quarantinePause) {
			return
		}
	}
}
