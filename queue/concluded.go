package queue

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// recordSlack is by how much the clocks of two leaders may differ.
const recordSlack = time.Minute

// concluded is called when an act was tried with an unknown outcome, and the message is not open
// any more. The act itself may have ended it. So concluded looks into the history: it returns nil
// if the act is on record since began, and ErrNotFound if the message has ended otherwise, say by
// its delivery. A hold cannot have ended it, so that is always ErrNotFound.
func (q *Queue) concluded(ctx context.Context, id mail.MessageID, act event.Event, began time.Time) error {
	if _, hold := act.(*event.Held); !hold {
		_, history, err := q.Show(ctx, id)
		if err != nil {
			return err
		}
		for _, r := range history {
			if r.Event.Kind() == act.Kind() && !r.At.Before(began.Add(-recordSlack)) && same(r.Event, act) {
				return nil
			}
		}
	}
	return fmt.Errorf("%w in the queue: %s completed in the meantime; run 'quorumta queue show' for its history", ErrNotFound, id)
}

// same reports whether two events say the same.
func same(a, b event.Event) bool {
	text := func(e event.Event) []byte {
		return event.Encode(event.Entry{Groups: []event.Group{{Events: []event.Event{e}}}})
	}
	return bytes.Equal(text(a), text(b))
}
