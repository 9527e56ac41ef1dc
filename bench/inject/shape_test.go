package inject

import (
	"testing"
	"time"
)

func TestOrderedLinkKeepsPacketOrder(t *testing.T) {
	now := time.Now()
	l := linkShaper{Delay: 10 * time.Millisecond, Jitter: 50 * time.Millisecond, Ordered: true}
	last := now
	for i := range 100 {
		sent := now.Add(time.Duration(i) * time.Millisecond)
		due, ok := l.schedule(1500, sent)
		if !ok || due.Before(last) || due.Sub(sent) < l.Delay || due.Sub(sent) > l.Delay+l.Jitter {
			t.Fatalf("packet %d arrives after %v (ok %v) and its predecessor after %v, want them in order and within the delay range", i, due.Sub(sent), ok, last.Sub(sent))
		}
		last = due
	}
}

func TestRateLimitedLinkDropsOverflow(t *testing.T) {
	now := time.Now()
	l := linkShaper{Rate: 150_000} // 100 packets a second
	accepted := 0
	for range 100 {
		due, ok := l.schedule(1500, now)
		if !ok {
			continue
		}
		accepted++
		if want := time.Duration(accepted) * 10 * time.Millisecond; due.Sub(now).Round(time.Millisecond) != want {
			t.Errorf("packet %d arrives after %v, want %v", accepted, due.Sub(now), want)
		}
	}
	if accepted != 21 {
		t.Errorf("accepted %d packets at once, want 21 (200 ms plus the one that exceeds it)", accepted)
	}
	if due, ok := l.schedule(1500, now.Add(time.Minute)); !ok || due.Sub(now.Add(time.Minute)) > 11*time.Millisecond {
		t.Error("the line is still busy after a minute")
	}
}
