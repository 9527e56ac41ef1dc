package batch

import (
	"time"

	"quorumta/internal/timeutil"
)

// RetryBackoff returns the schedule for repeating a proposal that had no definite result or met a conflict.
func RetryBackoff() timeutil.Backoff {
	return timeutil.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
}
