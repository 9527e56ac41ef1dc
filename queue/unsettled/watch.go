package unsettled

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/state"
)

// watchTime is the longest time between two looks whether a message has ended: its history is kept
// for an hour at least.
const watchTime = 10 * time.Minute

// watch is for a message that was told 451 so long ago that nobody knows what its client has heard
// since. It goes out, for a second copy does less harm than none. When it has ended, those who have it
// are put on record as in doubt.
func (l *List) watch(id mail.MessageID) {
	l.mu.Lock()
	_, known := l.watched[id]
	full := len(l.watched) >= most
	if !known && !full {
		l.watched[id] = struct{}{}
	}
	l.beyond = l.beyond || !known && full // the next process finds it in the file
	l.mu.Unlock()
	if known || full {
		return
	}
	l.o.Log.Warn("delivering a message that got a 451 reply too long ago to be withdrawn; it may arrive twice", "id", id)
	l.o.Spawn(func(ctx context.Context) {
		for wait := time.Second; clock.Pause(ctx, wait); wait = min(2*wait, watchTime) {
			v := l.recall(ctx, id)
			if ended := v.Definite() && v.Result != state.Stale; ended && l.noteReached(ctx, id) || v.NotProposed() && l.o.Gone(id) {
				l.mu.Lock()
				delete(l.watched, id)
				l.mu.Unlock()
				l.emptyFile()
				return
			}
		}
	})
}
