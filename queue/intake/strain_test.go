package intake

import (
	"testing"
	"time"
)

func TestStrain(t *testing.T) {
	var s commitLatency
	at := time.UnixMilli(1e12)
	for range 10 * averageWindow {
		at = at.Add(time.Millisecond)
		s.observe(at, 80*time.Millisecond)
	}
	if got := s.current(at); got < 79*time.Millisecond || got > 80*time.Millisecond {
		t.Errorf("%v where all wait 80 ms", got)
	}
	s.observe(at, 10*time.Second)
	if got := s.current(at); got > 500*time.Millisecond {
		t.Errorf("%v after a single slow message", got)
	}
	at = at.Add(2 * idleReset)
	if got := s.current(at); got != 0 {
		t.Errorf("%v where nobody waits", got)
	}
	s.observe(at, 64*time.Millisecond)
	if got := s.current(at); got != 2*time.Millisecond {
		t.Errorf("%v: what was before counts", got)
	}
}
