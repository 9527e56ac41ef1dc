package queue

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Bounce fails a message, or the recipients that e names, at an operator's request and queues the DSNs for its sender, atomically. The queue
// completes the DSNs as it does Outcome.Report. The message should be held and have no attempt in progress;
// otherwise a recipient whom a DSN reports as failed may still receive it. The errors are those of ApplyAction.
func (q *Queue) Bounce(ctx context.Context, id mail.MessageID, e *event.Bounced, reports []*event.Accepted) error {
	if err := q.checkShardExists(id); err != nil {
		return err
	}
	g := event.Group{ID: id, Events: []event.Event{e}}
	for _, r := range reports {
		g.Events = append(g.Events, q.completeDSN(Outcome{ID: id, Report: r}))
	}
	g = event.Downgrade(q.o.FormatVersion(), q.linkReports(g)) // confirmFromHistory needs the event as it is stored
	if err := q.checkFormatVersion(g); err != nil {
		return err
	}
	start := q.clock.Now()
	result, outcomeUnknown, err := q.proposeOperation(ctx, g)
	switch {
	case err != nil:
		return markOutcomeUnknown(err, outcomeUnknown)
	case result.OK():
		return nil
	case (result == state.UnknownMessage || result == state.Stale) && outcomeUnknown:
		return q.confirmFromHistory(ctx, id, g.Events[0], start)
	case result == state.UnknownMessage, result == state.Stale:
		return fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	}
	return fmt.Errorf("cannot bounce %s: the queue did not apply the change (result %q); check the message with quorumta queue show, then try again", id, result)
}
