package queue

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Dispatcher is the component that delivers the queue's mail. Its methods are called concurrently.
type Dispatcher interface {
	// Locator returns a Locator for one scan.
	Locator() query.Locator
	// IsPlannedWait reports whether a message that has been due for some time waits only for an operator's suspension,
	// or for its turn under a rate limit. It does not read the message.
	IsPlannedWait(l *leader.Leader, id mail.MessageID, overdue time.Duration) bool
}

// SetDispatcher registers the component that delivers the mail.
func (q *Queue) SetDispatcher(d Dispatcher) { q.dispatcher.Store(&d) }

// newLocator implements query.Options.Locator.
func (q *Queue) newLocator() query.Locator {
	d := q.dispatcher.Load()
	if d == nil {
		return nil
	}
	return (*d).Locator()
}

// WaitingMail returns the mail that waits for each next hop and each suspension.
func (q *Queue) WaitingMail(ctx context.Context) (query.WaitingMail, error) {
	return q.queries.WaitingMail(ctx)
}

// longestOverdue returns how long the most overdue message of a shard has been due, apart from planned waits.
func (q *Queue) longestOverdue(l *leader.Leader, r state.Reader, now time.Time) time.Duration {
	d := q.dispatcher.Load()
	row, found := q.overdue.find(l.Shard(), dueIndex{
		read:      func(after state.DueRow, limit int) []state.DueRow { return state.DueRows(r, after, now, limit) },
		isPlanned: func(row state.DueRow) bool { return d != nil && (*d).IsPlannedWait(l, row.ID, now.Sub(row.Due)) },
	})
	if !found {
		return 0
	}
	return now.Sub(row.Due)
}
