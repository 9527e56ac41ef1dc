package queue

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Thaw releases a hold that the relay placed itself. Recipients held by a policy rule stay held until an
// operator releases them. The errors are those of Operate.
func (q *Queue) Thaw(ctx context.Context, id mail.MessageID, by string) error {
	return q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{&event.Released{By: by, Own: true}}}, false)
}

// ReleaseRecipients releases recipients that a policy rule holds and returns their number. It returns
// ErrRefused if an address matches no held recipient; the other errors are those of Operate.
func (q *Queue) ReleaseRecipients(ctx context.Context, id mail.MessageID, to []mail.Address, by string) (int, error) {
	if err := q.checkShardExists(id); err != nil {
		return 0, err
	}
	m, _, err := q.Show(ctx, id)
	switch {
	case err != nil:
		return 0, err
	case m == nil:
		return 0, fmt.Errorf("%w in the queue: %s", ErrNotFound, id)
	}
	released := &event.Released{By: by}
	for _, a := range to {
		before := len(released.Recipients)
		for i := range m.Recipients {
			if r := &m.Recipients[i]; r.Phase == state.Held && r.Address.Key() == a.Key() {
				released.Recipients = append(released.Recipients, uint32(i))
			}
		}
		if len(released.Recipients) == before {
			return 0, fmt.Errorf("%w: <%s> is not held by a policy rule", ErrRefused, a)
		}
	}
	return len(released.Recipients), q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{released}}, false)
}
