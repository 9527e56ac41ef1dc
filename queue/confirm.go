package queue

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// maxLeaderSkew is how far the clocks of two leaders may differ.
const maxLeaderSkew = time.Minute

// confirmFromHistory determines whether an operation with an unknown outcome took effect on a message that has
// since completed. It returns nil if the history has recorded the operation since start, and ErrNotFound if
// the message completed in another way, such as by delivery. A hold cannot complete a message, so it always
// gives ErrNotFound.
func (q *Queue) confirmFromHistory(ctx context.Context, id mail.MessageID, action event.Event, start time.Time) error {
	if _, hold := action.(*event.Held); !hold {
		_, history, err := q.showCurrent(ctx, id)
		if err != nil {
			return markOutcomeUnknown(err, true)
		}
		for _, r := range history {
			if r.Event.Kind() == action.Kind() && !r.At.Before(start.Add(-maxLeaderSkew)) && equalEvents(r.Event, action) {
				return nil
			}
		}
	}
	return fmt.Errorf("%w: %s left the queue in the meantime; run 'quorumta queue show' for its history", leader.ErrNotFound, id)
}

// equalEvents reports whether two events have the same encoding.
func equalEvents(a, b event.Event) bool {
	text := func(e event.Event) []byte {
		return event.Encode(event.Entry{Groups: []event.Group{{Events: []event.Event{e}}}})
	}
	return bytes.Equal(text(a), text(b))
}
