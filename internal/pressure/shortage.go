package pressure

import (
	"sync/atomic"
	"time"
)

// maxPeakDuration is how long a shortage may last and still count as a brief peak.
const maxPeakDuration = 10 * time.Second

// shortage tracks whether a resource is short, and since when. It is safe for concurrent use.
type shortage struct {
	since atomic.Pointer[time.Time] // nil unless the resource is short
}

// begin starts a shortage, and reports whether there was none before.
func (s *shortage) begin() bool { return s.since.CompareAndSwap(nil, new(time.Now())) }

// end ends the shortage, and reports whether there was one.
func (s *shortage) end() bool { return s.since.Swap(nil) != nil }

// isActive reports whether the resource is short.
func (s *shortage) isActive() bool { return s.since.Load() != nil }

// isLasting reports whether the resource has been short for at least maxPeakDuration.
func (s *shortage) isLasting() bool {
	since := s.since.Load()
	return since != nil && time.Since(*since) >= maxPeakDuration
}
