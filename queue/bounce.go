package queue

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Bounce ends a message because an operator wants it, and puts reports to its sender into the
// queue. Both happen or neither. The queue completes the reports as it does that of an
// Outcome. The message should be held and have no attempt under way: otherwise somebody may
// get the message whom a report calls failed. Bounce fails as Operate does.
func (q *Queue) Bounce(ctx context.Context, id mail.MessageID, reports []*event.Accepted, by, why string) error {
	if err := q.exists(id); err != nil {
		return err
	}
	g := event.Group{ID: id, Events: []event.Event{&event.Bounced{By: by, Why: why}}}
	for _, r := range reports {
		g.Events = append(g.Events, q.report(Outcome{ID: id, Report: r}))
	}
	if err := q.mayPropose(g); err != nil {
		return err
	}
	began := q.clock.Now()
	result, unknown, err := q.persist(ctx, id.Shard(), func(ctx context.Context) batch.Verdict { return q.shards.Propose(ctx, id.Shard(), g) })
	switch {
	case err != nil:
		return err
	case result.OK():
		return nil
	case result == state.Unknown && unknown:
		return q.concluded(ctx, id, g.Events[0], began)
	case result == state.Unknown, result == state.Stale:
		return fmt.Errorf("%w in the queue: %s", ErrNotFound, id)
	}
	return fmt.Errorf("cannot bounce %s: the shard rejected the operation with result %d", id, result)
}
