package queue

import "quorumta/queue/event"

// IsKnownUntrusted reports whether a message is certainly not our own. That is never known while the format version does
// not record our own clients.
func (q *Queue) IsKnownUntrusted(a *event.Accepted) bool {
	return q.o.FormatVersion() >= ownClientVersion && !q.IsOwnMail(a)
}

// ownClientVersion is the first format version that stores event.Accepted.OwnClient.
const ownClientVersion = 13
