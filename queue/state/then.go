package state

import (
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state/memory"
)

// Then is a message as it was at a time, by its history. It reports false where the message had not come
// yet, or had ended. Whether its shard was suspended is in no history.
func Then(history []Record, at time.Time) (*Message, bool) {
	if len(history) == 0 || history[0].At.After(at) {
		return nil, false
	}
	born, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil, false
	}
	var rows memory.Rows
	var folder Folder
	for i, r := range history {
		if r.At.After(at) {
			break
		}
		if i == 0 { // without its content, and the report that came with it
			r.Event = &event.Accepted{ID: born.ID, Envelope: born.Envelope, Due: born.Due, Treatments: born.Treatments}
		}
		group := event.Group{ID: born.ID, At: r.At, Events: []event.Event{r.Event}}
		folder.Fold(&rows, &rows, uint64(i+1), r.Term, event.Entry{Term: r.Term, Groups: []event.Group{group}})
	}
	m, open := Load(&rows, born.ID)
	if open {
		m.Accepted = *born
	}
	return m, open
}
