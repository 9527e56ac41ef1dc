package search

import (
	"time"

	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

// MatchRecipients returns a function that reports whether a search for q finds a message at now, and is about its
// recipient n. queued is nil if the message has completed.
func MatchRecipients(q words.Query, history []state.Record, queued *state.Message, now time.Time) func(n uint32) bool {
	if m, ok := summarize(history); ok {
		m.queued = queued
		if selected, ok := m.match(q, now); ok {
			return selected.has
		}
	}
	return func(uint32) bool { return false }
}
