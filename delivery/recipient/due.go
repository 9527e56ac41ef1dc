package recipient

import (
	"time"

	"quorumta/queue/state"
)

// IsDue reports whether recipient n of m is pending and due for an attempt at now.
func IsDue(m *state.Message, n uint32, now time.Time) bool {
	r := &m.Recipients[n]
	return r.Phase == state.Pending && !r.Due.After(now)
}
