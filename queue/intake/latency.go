package intake

import (
	"sync"
	"time"
)

// commitLatency is a moving average of how long clients wait for a commit. It is safe for concurrent use.
type commitLatency struct {
	mu             sync.Mutex
	mean           time.Duration
	lastObservedAt time.Time // of the last message
}

const (
	// averageWindow is the approximate number of messages averaged. The average resets after idleReset without
	// mail.
	averageWindow = 32
	idleReset     = time.Second
)

// observe adds one message's latency to the average.
func (l *commitLatency) observe(now time.Time, elapsed time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.lastObservedAt) > idleReset {
		l.mean = 0
	}
	l.mean += (elapsed - l.mean) / averageWindow
	l.lastObservedAt = now
}

// current returns the average, or 0 if no mail has arrived recently.
func (l *commitLatency) current(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.lastObservedAt) > idleReset {
		return 0
	}
	return l.mean
}

// CommitLatency returns the average commit latency of inbound mail, or 0 if none has arrived recently.
func (in *Intake) CommitLatency() time.Duration { return in.latency.current(time.Now()) }
