package recipient

import (
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// IsDue reports whether recipient n of m is pending and due for an attempt at now.
func IsDue(m *state.Message, n uint32, now time.Time) bool {
	r := &m.Recipients[n]
	return r.Phase == state.Pending && !r.Due.After(now)
}

// AwaitsRepeat reports whether r waits because its final dot was not answered, so that only an operator can make it due
// earlier. Before format version 15, a later hang-up or timeout before the dot looks the same.
func AwaitsRepeat(r *state.Recipient) bool {
	if r.InDoubtCount > 0 && r.DoubtCause == event.DoubtUnknown {
		return r.Error == event.ErrorLost || r.Error == event.ErrorTimeout
	}
	return !r.NotBefore.IsZero() && !r.Due.After(r.NotBefore)
}
