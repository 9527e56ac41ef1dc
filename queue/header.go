package queue

import (
	"quorumta/mail"
	"quorumta/queue/event"
)

// MayEditHeader fails with ErrTooNew as long as no message may be accepted with
// Submission.Header: a member that does not know it would stop at the event, or send
// the message without the changes.
func (q *Queue) MayEditHeader() error {
	edited := &event.Accepted{Header: make([]mail.HeaderEdit, 1)}
	return q.mayPropose(event.Group{Events: []event.Event{edited}})
}
