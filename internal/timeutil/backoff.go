package timeutil

import (
	"math"
	"time"
)

// NoLimit is the Max of a Backoff whose delays keep growing.
const NoLimit time.Duration = math.MaxInt64

// Backoff is a schedule of delays that start at Min and double up to Max. It holds no state, so goroutines can share it.
type Backoff struct {
	Min, Max time.Duration
}

// Delay returns Min doubled n times, but at most Max.
func (b Backoff) Delay(n int) time.Duration {
	n = max(n, 0)
	if b.Min > b.Max>>n {
		return b.Max
	}
	return b.Min << n
}

// Next returns the delay that follows previous: twice as long, but at least Min and at most Max.
func (b Backoff) Next(previous time.Duration) time.Duration {
	if previous > b.Max/2 {
		return b.Max
	}
	return min(max(2*previous, b.Min), b.Max)
}
