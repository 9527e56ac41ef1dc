package intake

import (
	"sync"
	"time"
)

// commitLatency is a moving average of how long clients wait for a commit. It is safe for concurrent use.
type commitLatency struct {
	mu   sync.Mutex
	mean time.Duration
	at   time.Time // of the last message
}

const (
	// averageWindow is the approximate number of messages averaged. The average resets after idleReset without
	// mail.
	averageWindow = 32
	idleReset     = time.Second
)

// observe adds one message's latency to the average.
func (s *commitLatency) observe(now time.Time, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.at) > idleReset {
		s.mean = 0
	}
	s.mean += (took - s.mean) / averageWindow
	s.at = now
}

// current returns the average, or 0 if no mail has arrived recently.
func (s *commitLatency) current(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.at) > idleReset {
		return 0
	}
	return s.mean
}

// Strain returns the average commit latency of inbound mail, or 0 if none has arrived recently.
func (n *Intake) Strain() time.Duration { return n.strain.current(time.Now()) }
