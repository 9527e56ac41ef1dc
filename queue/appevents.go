package queue

import (
	"context"
	"time"

	"quorumta/queue/query"
	"quorumta/queue/state"
)

// ApplicationEvents returns the next events about an application's mail and advances the per-shard cursors in
// after. Each event is returned once, and those of one message are in order. Days before that of since are
// skipped, and so is a shard that does not respond. If the history after a cursor is gone, it removes that
// cursor and returns ErrCursorExpired.
func (q *Queue) ApplicationEvents(
	ctx context.Context, application string, after map[uint16]state.ApplicationCursor, since time.Time, limit int,
) ([]query.ApplicationEvent, error) {
	return q.queries.ApplicationEvents(ctx, application, after, since, limit)
}

// LatestApplicationCursors returns, for each shard, the cursor after the application's latest event. It fails if a shard does
// not respond.
func (q *Queue) LatestApplicationCursors(ctx context.Context, application string) (map[uint16]state.ApplicationCursor, error) {
	return q.queries.LatestApplicationCursors(ctx, application)
}
