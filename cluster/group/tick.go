package group

import "time"

// untilTick returns the time until the clock next reaches a multiple of interval. Loops that wait this way
// share one wakeup of the process, however many shards there are.
func untilTick(interval time.Duration) time.Duration {
	now := time.Now()
	return interval - now.Sub(now.Truncate(interval))
}
