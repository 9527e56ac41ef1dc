package intake

import (
	"testing"
	"time"
)

func TestCommitLatencyAverage(t *testing.T) {
	var s commitLatency
	at := time.UnixMilli(1e12)
	for range 10 * averageWindow {
		at = at.Add(time.Millisecond)
		s.observe(at, 80*time.Millisecond)
	}
	if got := s.current(at); got < 79*time.Millisecond || got > 80*time.Millisecond {
		t.Errorf("current() = %v after steady 80 ms commits, want 80ms", got)
	}
	s.observe(at, 10*time.Second)
	if got := s.current(at); got > 500*time.Millisecond {
		t.Errorf("current() = %v after one slow commit, want at most 500ms", got)
	}
	at = at.Add(2 * idleReset)
	if got := s.current(at); got != 0 {
		t.Errorf("current() = %v when idle, want 0", got)
	}
	s.observe(at, 64*time.Millisecond)
	if got := s.current(at); got != 2*time.Millisecond {
		t.Errorf("current() = %v after an idle period and one commit, want 2ms", got)
	}
}
