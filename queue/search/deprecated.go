package search

import (
	"time"

	"quorumta/queue/state"
)

// Standing is the former name of QueuedState.
//
// Deprecated: Use [QueuedState].
func Standing(m *state.Message, doubts bool, now time.Time) (name string, next time.Time) {
	return QueuedState(m, doubts, now)
}
