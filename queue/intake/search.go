package intake

import (
	"errors"
	"time"
)

// slowRejection is the response time from which a shard counts as unresponsive.
const slowRejection = 100 * time.Millisecond

// shardSearch limits how long a complete upload looks for a shard that accepts it.
type shardSearch struct {
	began      time.Time
	submitWait time.Duration
	silent     time.Duration // time spent on unresponsive shards
	abandoned  bool          // one shard has recorded the message as abandoned
}

// shouldContinue reports whether to try another shard after a definite rejection. Time spent on unresponsive
// shards is excluded, so that a hung leader leaves time for the others, but a client waits for at most two of
// them.
func (s *shardSearch) shouldContinue(why error, took time.Duration) bool {
	if errors.Is(why, errAbandoned) {
		again := !s.abandoned
		s.abandoned = true
		return again
	}
	if errors.Is(why, errNoRoom) && time.Since(s.began) >= s.submitWait {
		return false
	}
	if took >= slowRejection {
		s.silent += took
	}
	waited := time.Since(s.began)
	return waited-s.silent <= moveTimeout && waited <= s.submitWait+moveTimeout
}
