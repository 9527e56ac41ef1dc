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
	"quorumta/queue/state"
)

const (
	// bounceWait is how long a message that is to be returned may still be tried.
	bounceWait = 10 * time.Second
	// mostBounces is the most reports that one message makes when it is returned.
	mostBounces = 20
)

// ErrElsewhere: this node does not lead the shard of the message, or may not
// deliver now.
var ErrElsewhere = errors.New("another node leads the shard")

// Bounce returns a message to its sender by an operator's will, on record: it is
// held, so that nobody begins to send it, and ended with the reports that are owed.
// It fails with ErrElsewhere, with queue.ErrNotFound for a message that is not
// open, with queue.ErrRefused for one that has no sender, or that is being tried
// for too long (which stays held), and as queue.Bounce does.
func (d *Deliverer) Bounce(ctx context.Context, id mail.MessageID, by, why string) error {
	q, m := d.find(id)
	switch {
	case q == nil:
		return ErrElsewhere
	case m == nil:
		return fmt.Errorf("%w open: %s", queue.ErrNotFound, id)
	case m.Accepted.Envelope.From.IsNull():
		return fmt.Errorf("%w: %s has no sender to bounce to; use queue remove instead", queue.ErrRefused, id)
	}
	if err := d.o.Queue.Operate(ctx, queue.ActHold, id, by, "about to be bounced"); err != nil {
		return err
	}
	m, err := d.awaitQuiet(ctx, q, id)
	if err != nil {
		return err
	}
	a := d.workers.NewAttempt(q, m, nil)
	reports, err := d.rules.Load().outcomes().Bounce(&a.Attempt, why, d.o.Limits.Recipients, q.Now())
	switch {
	case err != nil:
		return err
	case len(reports) > mostBounces:
		return fmt.Errorf("%w: %s has too many recipients to bounce; use queue remove and notify the sender yourself", queue.ErrRefused, id)
	}
	if err := d.o.Queue.Bounce(ctx, id, reports, by, why); err != nil {
		return err
	}
	d.o.Log.InfoContext(ctx, "returned", slog.String("id", string(id)), slog.String("from", m.Accepted.Envelope.From.String()),
		slog.String("by", by), slog.String("why", why), slog.Int("reports", len(reports)))
	return nil
}

// awaitQuiet waits until nobody is at work on a held message.
func (d *Deliverer) awaitQuiet(ctx context.Context, q *queue.Office, id mail.MessageID) (*state.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, bounceWait)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		m, ok := q.Message(id)
		if !ok {
			return nil, fmt.Errorf("%w open: %s", queue.ErrNotFound, id)
		}
		if m.Held && !slices.ContainsFunc(m.Recipients, func(r state.Recipient) bool { return r.Phase == state.InFlight }) {
			return m, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %s has a delivery in progress; it is now held, so run queue bounce again shortly", queue.ErrRefused, id)
		case <-tick.C:
		}
	}
}
