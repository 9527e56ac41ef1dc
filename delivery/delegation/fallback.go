package delegation

import (
	"context"
	"time"

	"quorumta/queue/event"
)

// FallbackLog takes the leader's place for a message in this node's fallback queue. It is called concurrently.
type FallbackLog interface {
	// Claim returns nil if the final dot may be sent to recipients. It fails once the session has ended.
	Claim(recipients []uint32) error
	// Record stores Expanded or Delivered events, and their success DSN unless that is nil.
	Record(events []event.Event, dsn *event.Accepted) error
	// Finish ends the attempt for recipients. unsent lists those that certainly do not have the message, and rejected
	// those that have failed permanently. The message's next attempt waits for at least pause.
	Finish(recipients, unsent, rejected []uint32, pause time.Duration)
	// IsSending reports whether a claimed attempt has not finished.
	IsSending() bool
}

// NewFallbackSession returns a session without a leader, which ends with ctx. Request must not be called.
func NewFallbackSession(ctx context.Context, task *Task, log FallbackLog) *Session {
	return &Session{Task: task, Fallback: log, ctx: ctx}
}
