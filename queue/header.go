package queue

import (
	"quorumta/mail"
	"quorumta/queue/event"
)

// MayEditHeader returns ErrTooNew until the cluster's format version allows Submission.Header. An older member
// would stop at the event, or send the message without the changes.
func (q *Queue) MayEditHeader() error {
	edited := &event.Accepted{Header: make([]mail.HeaderEdit, 1)}
	return q.checkFormatVersion(event.Group{Events: []event.Event{edited}})
}
