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
	// One log entry bounces up to maxBounceTransactions transactions' worth of recipients, with up to maxBounceBytes of DSNs.
	maxBounceTransactions = 20
	maxBounceBytes        = 512 << 10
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
// returns queue.ErrRefused if an encryption key is missing, or the message has no sender or stays in flight for too
// long. After the last of these, or an error in the middle of a large list, the remaining recipients stay held.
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
		return &bounceError{
			id, fmt.Sprintf("its encryption key %s is missing; restore the key, or use quorumta queue remove and notify the sender yourself", m.Accepted.Encryption.Key),
		}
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
	return d.bounceRecipients(ctx, q, m, m.QueuedAmong(selected), len(selected) == 0, event.Bounced{By: by, Reason: cause})
}

// bounceRecipients commits the bounce of held recipients, in several parts if their DSNs do not fit in one log entry.
// all is set if the message has no other queued recipients.
func (d *Deliverer) bounceRecipients(ctx context.Context, q *leader.Leader, m *state.Message, recipients []uint32, all bool, e event.Bounced) error {
	perReport := d.o.Limits.RecipientsPerTransaction
	if len(recipients) <= maxBounceTransactions*perReport {
		a := d.workers.NewAttempt(q, m, nil)
		reports, err := d.rules.Load().outcomes().Bounce(&a.Attempt, recipients, e.Reason, perReport, q.Now())
		if err != nil {
			return err
		}
		size := 0
		for _, report := range reports {
			size += len(report.Content)
		}
		if size <= maxBounceBytes || len(recipients) == 1 {
			if !all {
				e.Recipients = recipients
			}
			return d.commitBounce(ctx, m, &e, reports)
		}
	}
	half := len(recipients) / 2
	if half > perReport { // every DSN but the last is full
		half -= half % perReport
	}
	// A part is not found if an operator has just removed its recipients.
	firstErr := d.bounceRecipients(ctx, q, m, recipients[:half], false, e)
	if firstErr != nil && !errors.Is(firstErr, leader.ErrNotFound) {
		return firstErr
	}
	if err := d.bounceRecipients(ctx, q, m, recipients[half:], false, e); !errors.Is(err, leader.ErrNotFound) {
		return err
	}
	return firstErr
}

// commitBounce commits a bounce together with its DSNs, and logs it.
func (d *Deliverer) commitBounce(ctx context.Context, m *state.Message, e *event.Bounced, reports []*event.Accepted) error {
	if err := d.o.Queue.Bounce(ctx, m.Accepted.ID, e, reports); err != nil {
		return err
	}
	d.o.Log.InfoContext(ctx, "returned", slog.String("id", string(m.Accepted.ID)), slog.String("from", m.Accepted.Envelope.From.String()),
		slog.String("by", e.By), slog.String("why", e.Reason), slog.Int("reports", len(reports)))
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
