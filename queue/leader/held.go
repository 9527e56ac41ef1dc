package leader

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// HeldMessages returns the held messages among the next limit queued messages after an ID, in ID order. next is the ID
// to continue from, or "" at the end. It returns immediately if nothing is held.
func (l *Leader) HeldMessages(after mail.MessageID, limit int) (held []state.HeldMessage, next mail.MessageID) {
	v := l.opt.View(l.shard)
	defer v.Close()
	if state.ReadCounts(v).Held == 0 {
		return nil, ""
	}
	state.EachQueued(v, after, func(id mail.MessageID) bool {
		if m, ok := state.Load(v, id); ok && m.Held {
			_, _ = content.DecryptPrivateFields(l.opt.keys().Ring(), &m.Accepted) // as in Message
			held = append(held, state.HeldMessage{Message: m, Since: heldSince(v, m)})
		}
		next = id
		limit--
		return limit > 0
	})
	if limit > 0 {
		next = ""
	}
	return held, next
}

// heldSince returns when the message's latest hold began, according to its history.
func heldSince(r state.Reader, m *state.Message) time.Time {
	since := m.At
	records, _ := state.History(r, m.Accepted.ID)
	for _, record := range records {
		switch e := record.Event.(type) {
		case *event.Held:
			since = record.At
		case *event.InDoubt:
			if e.Hold {
				since = record.At
			}
		}
	}
	return since
}
