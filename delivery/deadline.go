package delivery

import (
	"slices"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/worker"
	"quorumta/queue"
	"quorumta/queue/state"
)

// deadline is when a message is to be looked at again, by our own clock, whatever
// it waits for: it is to be delivered by then (RFC 2852). The zero time where there
// is no such time, or it has passed.
func (d *Deliverer) deadline(q *queue.Office, m *state.Message) time.Time {
	by := m.Accepted.Envelope.DeliverBy
	if q == nil || by.IsZero() || by.Passed(q.Now()) {
		return time.Time{}
	}
	return d.o.Now().Add(by.At.Sub(q.Now()))
}

// treatOverdue does what is due to recipients of a message that was to be delivered by
// now: they go back, or their sender is told that they wait. It returns those who
// are to be tried.
func (d *Deliverer) treatOverdue(q *queue.Office, m *state.Message, recipients []uint32) (try []uint32) {
	by := m.Accepted.Envelope.DeliverBy
	if !by.Passed(q.Now()) {
		return recipients
	}
	// In parts, for the report of each has a size that can be sent.
	for part := range slices.Chunk(recipients, d.o.Limits.Recipients) {
		if a := d.workers.NewAttempt(q, m, nil); by.Return {
			a.Record(outcome.Overdue(m, part))
		} else {
			d.remindSender(a, q, part)
			try = append(try, part...)
		}
	}
	return try
}

// remindSender has the sender of recipients told that they wait though the time has passed
// by which they were to be delivered, unless it was.
func (d *Deliverer) remindSender(a *worker.Attempt, q *queue.Office, recipients []uint32) {
	id := a.Message.Accepted.ID
	for _, facts := range d.rules.Load().outcomes().Remind(&a.Attempt, recipients, q.Now()) {
		if err := a.Resolve(facts); err != nil {
			d.o.Log.WarnContext(d.records, "failed to queue the delay warning for a missed DELIVERBY deadline",
				"id", id, "error", err)
		}
	}
}
