package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// bounceWait is how long Bounce waits for attempts in flight to finish.
	bounceWait = 10 * time.Second
	// maxBounces is the maximum number of DSNs that bouncing one message may generate.
	maxBounces = 20
)

// ErrNotLeader means that this node does not lead the message's shard or may not deliver at the moment.
var ErrNotLeader = errors.New("another node is the shard's leader")

// bounceError is a queue.ErrRefused that says why a message cannot be bounced.
type bounceError struct {
	id     mail.MessageID
	reason string
}

// Error implements error.
func (e *bounceError) Error() string {
	return fmt.Sprintf("cannot bounce message %s: %s", e.id, e.reason)
}

// Unwrap returns queue.ErrRefused.
func (e *bounceError) Unwrap() error { return queue.ErrRefused }

// Bounce returns a message to its sender at an operator's request. It holds the message so that no new attempt starts,
// then completes it and queues the required DSNs. If selected is not empty, all this applies to those recipients.
//
// It returns ErrNotLeader, leader.ErrNotFound if the message is not queued, or an error of queue.Bounce. It
// returns queue.ErrRefused if an encryption key is missing, or the message has no sender, needs too many DSNs or
// stays in flight for too long; in the last two cases the message remains held.
func (d *Deliverer) Bounce(ctx context.Context, id mail.MessageID, selected []uint32, by, cause string) error {
	q, m := d.findMessage(id)
	switch {
	case q == nil:
		return ErrNotLeader
	case m == nil:
		return fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	case m.Accepted.Envelope.From.IsNull():
		return &bounceError{id, "it has no sender to bounce to; use quorumta queue remove instead"}
	case q.LacksKey(&m.Accepted):
		return &bounceError{id, fmt.Sprintf("its encryption key %s is missing; restore the key, or use quorumta queue remove and notify the sender yourself", m.Accepted.Encryption.Key)}
	}
	if err := q.CheckActiveKey(); err != nil {
		return &bounceError{id, "the DSN cannot be encrypted: " + err.Error()}
	}
	if err := d.o.Queue.Hold(ctx, id, selected, by, "about to be bounced"); err != nil {
		return err
	}
	m, err := d.awaitNoneInFlight(ctx, q, id, selected)
	if err != nil {
		return err
	}
	recipients := m.QueuedAmong(selected)
	if len(selected) > 0 {
		selected = recipients
	}
	a := d.workers.NewAttempt(q, m, nil)
	reports, err := d.rules.Load().outcomes().Bounce(&a.Attempt, recipients, cause, d.o.Limits.RecipientsPerTransaction, q.Now())
	switch {
	case err != nil:
		return err
	case len(reports) > maxBounces:
		return &bounceError{id, "it has too many recipients; use quorumta queue remove and notify the sender yourself"}
	}
	if err := d.o.Queue.Bounce(ctx, id, &event.Bounced{By: by, Reason: cause, Recipients: selected}, reports); err != nil {
		return err
	}
	d.o.Log.InfoContext(ctx, "returned", slog.String("id", string(id)), slog.String("from", m.Accepted.Envelope.From.String()),
		slog.String("by", by), slog.String("why", cause), slog.Int("reports", len(reports)))
	return nil
}

// awaitNoneInFlight waits up to bounceWait until the given recipients, or all if there are none, are held and not in
// flight.
func (d *Deliverer) awaitNoneInFlight(ctx context.Context, q *leader.Leader, id mail.MessageID, recipients []uint32) (*state.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, bounceWait)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		m, ok := q.Message(id)
		if !ok || len(m.QueuedAmong(recipients)) == 0 {
			return nil, fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
		}
		maySend := func(n uint32) bool {
			phase := m.Recipients[n].Phase
			return phase == state.InFlight || (phase == state.Pending && !m.Held)
		}
		if !slices.ContainsFunc(m.QueuedAmong(recipients), maySend) {
			return m, nil
		}
		select {
		case <-ctx.Done():
			return nil, &bounceError{id, "it has a delivery in progress; the message is now held, so run quorumta queue bounce again shortly"}
		case <-tick.C:
		}
	}
}
