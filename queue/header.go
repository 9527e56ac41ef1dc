package queue

import (
	"quorumta/mail"
	"quorumta/queue/event"
)

// CheckHeaderEdits returns ErrTooNew until the cluster's format version allows Submission.Header. An older member
// would stop at the event, or send the message without the changes.
func (q *Queue) CheckHeaderEdits() error {
	edited := &event.Accepted{Header: make([]mail.HeaderEdit, 1)}
	return q.checkFormatVersion(event.Group{Events: []event.Event{edited}})
}
