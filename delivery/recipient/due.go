package recipient

import (
	"time"

	"quorumta/queue/state"
	"quorumta/queue/state/roster"
)

// Due reports whether recipient n of m is pending and due for an attempt at now.
func Due(m *state.Message, n uint32, now time.Time) bool {
	r := &m.Recipients[n]
	return r.Phase == roster.Pending && !r.Due.After(now)
}
