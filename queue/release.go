package queue

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Thaw releases a hold that the relay placed itself. Recipients held by a policy rule or rate limit stay held
// until an operator releases them. The errors are those of ApplyAction.
func (q *Queue) Thaw(ctx context.Context, id mail.MessageID, by string) error {
	return q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{&event.Released{By: by, KeepRecipientHolds: true}}})
}

// Hold holds a message or, if there are any, only the given recipients. The errors are those of ApplyAction.
func (q *Queue) Hold(ctx context.Context, id mail.MessageID, recipients []uint32, by, reason string) error {
	return q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{&event.Held{By: by, Reason: reason, Recipients: recipients}}})
}

// ReleaseRecipients releases recipients that are held individually and returns their number. It returns
// ErrRefused if an address matches no held recipient; the other errors are those of ApplyAction.
func (q *Queue) ReleaseRecipients(ctx context.Context, id mail.MessageID, to []mail.Address, by, reason string) (int, error) {
	m, _, err := q.showCurrent(ctx, id)
	switch {
	case err != nil:
		return 0, err
	case m == nil:
		return 0, fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	}
	held, err := HeldRecipients(m, to, false)
	if err != nil {
		return 0, err
	}
	return len(held), q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{&event.Released{By: by, Reason: reason, Recipients: held}}})
}

// HeldRecipients returns the indexes of the recipients that have the addresses and are held individually. It
// returns ErrRefused if an address matches none. withoutCopies excludes blind copies.
func HeldRecipients(m *state.Message, to []mail.Address, withoutCopies bool) (held []uint32, err error) {
	for _, a := range to {
		before := len(held)
		for i := range m.Recipients {
			if r := &m.Recipients[i]; r.Phase == state.Held && (!r.Copy || !withoutCopies) && r.Address.Key() == a.Key() {
				held = append(held, uint32(i))
			}
		}
		if len(held) == before {
			return nil, fmt.Errorf("%w: <%s> is not held by a policy rule or rate limit", ErrRefused, a)
		}
	}
	return held, nil
}
