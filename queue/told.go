package queue

import (
	"context"
	"time"

	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Told is an event of a message of an application, Place where it stands in the log of its shard.
type (
	Told  = query.Told
	Place = state.Place
)

// ErrForgotten: events behind a place were forgotten with their history.
var ErrForgotten = query.ErrForgotten

// ApplicationEvents lists the next events of an application's mail behind places, by shard, which it moves on:
// those of a message in their order, and none twice. Days before that of since are passed over. A
// shard that does not answer is left for later. It fails with ErrForgotten for places behind which
// the history is gone, and takes them away.
func (q *Queue) ApplicationEvents(ctx context.Context, application string, after map[uint16]Place, since time.Time, limit int) ([]Told, error) {
	return q.queries.ApplicationEvents(ctx, application, after, since, limit)
}

// ToldEnd is the place behind all events of an application's mail until now, in each shard. It fails
// where one does not answer.
func (q *Queue) ToldEnd(ctx context.Context, application string) (map[uint16]Place, error) {
	return q.queries.ToldEnd(ctx, application)
}
