package intake

import (
	"errors"
	"time"
)

// slowRejection is the response time from which a shard counts as unresponsive.
const slowRejection = 100 * time.Millisecond

// shardSearch limits how long a complete upload looks for a shard that accepts it.
type shardSearch struct {
	startedAt        time.Time
	submitTimeout    time.Duration
	unresponsiveTime time.Duration // time spent on unresponsive shards
	abandoned        bool          // one shard has recorded the message as abandoned
}

// continueAfter records a definite rejection, and reports whether to try another shard. Time spent on unresponsive
// shards is excluded, so that a hung leader leaves time for the others, but a client waits for at most two of them.
func (s *shardSearch) continueAfter(cause error, elapsed time.Duration) bool {
	if errors.Is(cause, errAbandoned) {
		retry := !s.abandoned
		s.abandoned = true
		return retry
	}
	if errors.Is(cause, errBackpressure) && time.Since(s.startedAt) >= s.submitTimeout {
		return false
	}
	if elapsed >= slowRejection {
		s.unresponsiveTime += elapsed
	}
	waited := time.Since(s.startedAt)
	return waited-s.unresponsiveTime <= moveTimeout && waited <= s.submitTimeout+moveTimeout
}
