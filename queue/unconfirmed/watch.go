package unconfirmed

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/state"
)

// maxWatchInterval is the longest interval between checks for completion. History is kept for at least an hour.
const maxWatchInterval = 10 * time.Minute

// watchUntilCompleted handles an unconfirmed message that is so old that a resubmission can no longer be ruled out.
// The message is delivered, because a duplicate does less harm than a loss, and its recipients are then
// recorded as in doubt.
func (l *List) watchUntilCompleted(id mail.MessageID) {
	l.mu.Lock()
	_, known := l.watched[id]
	full := len(l.watched) >= maxMessages
	if !known && !full {
		l.watched[id] = struct{}{}
	}
	l.overflowed = l.overflowed || (!known && full) // the next process finds it in the file
	l.mu.Unlock()
	if known || full {
		return
	}
	l.o.Log.Warn("delivering a message with an unconfirmed commit that is too old to be withdrawn; it may arrive twice", "id", id)
	l.o.Spawn(func(ctx context.Context) {
		backoff := timeutil.Backoff{Min: time.Second, Max: maxWatchInterval}
		for wait := backoff.Min; timeutil.Sleep(ctx, wait); wait = backoff.Next(wait) {
			v := l.proposeRemoval(ctx, id)
			if completed := v.IsDefinite() && v.Result != state.Stale; (completed && l.recordInDoubt(ctx, id)) || (v.NotProposed() && l.o.IsShardGone(id)) {
				l.mu.Lock()
				delete(l.watched, id)
				l.mu.Unlock()
				l.emptyFile()
				return
			}
		}
	})
}
