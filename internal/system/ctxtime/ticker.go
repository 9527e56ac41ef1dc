package ctxtime

import (
	"sync"
	"time"
)

// Ticker is like time.Ticker, but ticks when the clock reaches a multiple of its interval, as UntilTick does. Waking an
// idle process costs more than most periodic work, so loops that run for the life of a node should use it.
type Ticker struct {
	// C receives the ticks. Those that a slow receiver misses are dropped.
	C <-chan time.Time

	mu    sync.Mutex  // guards timer
	timer *time.Timer // nil after Stop
}

// NewTicker returns a running Ticker. Its first tick follows within one interval.
func NewTicker(interval time.Duration) *Ticker {
	ticks := make(chan time.Time, 1)
	t := &Ticker{C: ticks}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(UntilTick(interval), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer == nil {
			return
		}
		select {
		case ticks <- time.Now():
		default:
		}
		t.timer.Reset(UntilTick(interval))
	})
	return t
}

// Stop turns the ticker off.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
