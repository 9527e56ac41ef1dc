package timeutil

import (
	"sync"
	"time"
)

// AlignedTicker is like time.Ticker, but ticks when the clock reaches a multiple of its interval, as UntilAlignedTick does. Waking an
// idle process costs more than most periodic work, so loops that run for the life of a node should use it.
type AlignedTicker struct {
	// C receives the ticks. Those that a slow receiver misses are dropped.
	C <-chan time.Time

	mu    sync.Mutex  // guards timer
	timer *time.Timer // nil after Stop
}

// NewAlignedTicker returns a running AlignedTicker. Its first tick follows within one interval.
func NewAlignedTicker(interval time.Duration) *AlignedTicker {
	ticks := make(chan time.Time, 1)
	t := &AlignedTicker{C: ticks}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(UntilAlignedTick(interval), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer == nil {
			return
		}
		select {
		case ticks <- time.Now():
		default:
		}
		t.timer.Reset(UntilAlignedTick(interval))
	})
	return t
}

// Stop turns the ticker off.
func (t *AlignedTicker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
