package queue

import (
	"quorumta/internal/formatversion"
	"quorumta/queue/event"
)

// IsKnownUntrusted reports whether a message is certainly not our own. That is never known while the format version does
// not record our own clients.
func (q *Queue) IsKnownUntrusted(a *event.Accepted) bool {
	return q.o.FormatVersion() >= formatversion.FailedMail && !q.IsOwnMail(a)
}
