package queue

import (
	"context"
	"fmt"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// CheckEdit returns the message that Edit would change, or the error that it would return.
func (q *Queue) CheckEdit(ctx context.Context, id mail.MessageID, request RecipientEdit) (*state.Message, error) {
	m, err := q.QueuedMessage(ctx, id)
	if err == nil {
		_, err = planEdit(m, &request, 0)
	}
	return m, err
}

// Edit changes the recipients of a message and records the operator and the reason. It returns ErrRefused if
// the edit does not apply to the message, ErrNotFound if the message is not queued, and ErrUnavailable if the
// shard does not respond.
func (q *Queue) Edit(ctx context.Context, id mail.MessageID, request RecipientEdit, by, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	countBefore := 0 // the recipient count before a proposal that may have been committed
	var lastProposed *event.Edited
	start := q.clock.Now()
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		m, _, err := q.showCurrent(ctx, id)
		switch {
		case err != nil:
			return markOutcomeUnknown(err, countBefore > 0)
		case m == nil && countBefore > 0:
			return q.confirmFromHistory(ctx, id, lastProposed, start)
		case m == nil:
			return fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
		}
		edited, err := planEdit(m, &request, countBefore)
		if err != nil || edited == nil {
			return markOutcomeUnknown(err, countBefore > 0)
		}
		edited.By = by
		edited.Reason = reason
		g := event.Group{ID: id, Events: withHold(m, edited)}
		if err := checkSize(g); err != nil {
			return err
		}
		v := q.shards.Propose(ctx, id.Shard(), g)
		switch {
		case v.IsDefinite() && v.Result.OK():
			return nil
		case v.IsDefinite() && v.Result != state.Stale && v.Result != state.UnknownMessage:
			return fmt.Errorf("cannot edit %s: the queue did not apply the change (result %q); check the message with quorumta queue show, then try again", id, v.Result)
		case !v.IsDefinite() && !v.NotProposed() && countBefore == 0:
			countBefore = len(m.Recipients)
			lastProposed = edited
		}
		// The recipients changed (Stale), the message left the queue (UnknownMessage), or there was no definite
		// verdict: read the message again.
		if !timeutil.Sleep(ctx, wait) {
			return markOutcomeUnknown(fmt.Errorf("%w: shard %d is not responding: %w", intake.ErrUnavailable, id.Shard(), v.Error()), countBefore > 0)
		}
		if err := q.awaitLeader(ctx, id.Shard()); err != nil {
			return markOutcomeUnknown(err, countBefore > 0)
		}
	}
}
