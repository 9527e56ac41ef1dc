package queue

import (
	"context"
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/edit"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Wish says which recipients of a message an operator wants to drop, add or replace. Replacement
// is one recipient in the place of another.
type (
	Wish        = edit.Wish
	Replacement = edit.Replacement
)

// ErrRefused: a Wish does not fit the message. The text says why.
var ErrRefused = edit.ErrRefused

// Edit changes who gets a message, on record: by whom, and why. It fails with
// ErrRefused where the wish does not fit the message, with
// ErrNotFound for one that is not open, and with ErrUnavailable if the shard does
// not answer.
func (q *Queue) Edit(ctx context.Context, id mail.MessageID, w Wish, by, why string) error {
	if err := q.mayPropose(event.Group{ID: id, Events: []event.Event{&event.Edited{}}}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, actTime)
	defer cancel()
	since := 0 // how many recipients there were before a try that may have been committed
	var tried *event.Edited
	began := q.clock.Now()
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		m, _, err := q.Show(ctx, id)
		switch {
		case err != nil:
			return err
		case m == nil && since > 0:
			return q.concluded(ctx, id, tried, began)
		case m == nil:
			return fmt.Errorf("%w in the queue: %s", ErrNotFound, id)
		}
		fact, err := edit.Plan(m, &w, since)
		if err != nil || fact == nil {
			return err
		}
		fact.By, fact.Why = by, why
		v := q.shards.Propose(ctx, id.Shard(), event.Group{ID: id, Events: []event.Event{fact}})
		switch {
		case v.Definite() && v.Result.OK():
			return nil
		case v.Definite() && v.Result != state.Stale && v.Result != state.Unknown:
			return fmt.Errorf("cannot edit %s: the shard rejected the operation with result %d", id, v.Result)
		case !v.Definite() && !v.NotProposed() && since == 0:
			since, tried = len(m.Recipients), fact
		}
		// Somebody else has changed them, or nobody knows: look again.
		if !clock.Pause(ctx, wait) {
			return fmt.Errorf("%w: shard %d is not responding: %w", ErrUnavailable, id.Shard(), v.Error())
		}
	}
}
