package state

import (
	"time"

	"quorumta/queue/event"
)

// MessageAt reconstructs a message's state at a past time by replaying its history. It returns false if the message
// was not queued then. Suspensions are not part of the history and are ignored.
func MessageAt(history []Record, at time.Time) (*Message, bool) {
	if len(history) == 0 || history[0].At.After(at) {
		return nil, false
	}
	accepted, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil, false
	}
	var rows MemoryRows
	var a Applier
	for i, r := range history {
		if r.At.After(at) {
			break
		}
		if i == 0 { // omit the content and the journal report
			r.Event = &event.Accepted{ID: accepted.ID, Envelope: accepted.Envelope, Due: accepted.Due, PolicyActions: accepted.PolicyActions}
		}
		group := event.Group{ID: accepted.ID, At: r.At, Events: []event.Event{r.Event}}
		a.Apply(&rows, &rows, uint64(i+1), r.Term, event.Entry{Term: r.Term, Groups: []event.Group{group}})
	}
	m, queued := Load(&rows, accepted.ID)
	if queued {
		m.Accepted = *accepted
	}
	return m, queued
}
