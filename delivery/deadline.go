package delivery

import (
	"slices"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/worker"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// deadline returns the message's DELIVERBY time (RFC 2852) on the local clock. The message is routed again at
// that time, whatever it is waiting for. It returns the zero time if there is no deadline or it has passed.
func (d *Deliverer) deadline(q *leader.Leader, m *state.Message) time.Time {
	by := m.Accepted.Envelope.DeliverBy
	if q == nil || by.IsZero() || by.HasPassed(q.Now()) {
		return time.Time{}
	}
	return d.o.Now().Add(by.At.Sub(q.Now()))
}

// handleOverdue handles recipients whose DELIVERBY time has passed: depending on the mode, it bounces them or
// sends a delay warning. It returns the recipients that should still be tried.
func (d *Deliverer) handleOverdue(q *leader.Leader, m *state.Message, recipients []uint32) (try []uint32) {
	by := m.Accepted.Envelope.DeliverBy
	if !by.HasPassed(q.Now()) {
		return recipients
	}
	// Split the recipients so that each DSN stays small enough to send.
	for part := range slices.Chunk(recipients, d.o.Limits.RecipientsPerTransaction) {
		if a := d.workers.NewAttempt(q, m, nil); by.Return {
			a.Record(outcome.OverdueVerdicts(m, part))
		} else {
			d.queueDelayWarning(a, q, part)
			try = append(try, part...)
		}
	}
	return try
}

// queueDelayWarning queues a delay warning for recipients that missed the DELIVERBY time, unless one was already
// sent.
func (d *Deliverer) queueDelayWarning(a *worker.Attempt, q *leader.Leader, recipients []uint32) {
	id := a.Message.Accepted.ID
	for _, events := range d.rules.Load().outcomes().WarnOverdue(&a.Attempt, recipients, q.Now()) {
		if err := a.Resolve(events); err != nil {
			d.o.Log.WarnContext(d.recordCtx, "failed to queue the delay warning for a missed DELIVERBY deadline",
				"id", id, "error", err)
		}
	}
}
