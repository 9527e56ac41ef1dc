package activequeue

import (
	"testing"
	"testing/synctest"
	"time"
)

// The job may become ready before or during the wait.
func TestNextReturnsWhenPrefetchedJobIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100)
		j, start := l.put("a", "site")
		if !start || l.Next(j.Queue, 0, func() bool { return false }) != j {
			t.Fatal("Next() did not return the queued job")
		}
		l.Done(j, time.Time{})
		startTime := time.Now()
		if l.Next(j.Queue, time.Minute, func() bool { return true }) != nil {
			t.Error("Next() returned a job from an empty queue")
		}
		go func() {
			time.Sleep(time.Second)
			l.Wake(j.Queue)
		}()
		if l.Next(j.Queue, time.Minute, func() bool { return false }) != nil {
			t.Error("Next() returned a job from an empty queue")
		}
		if elapsed := time.Since(startTime); elapsed != time.Second {
			t.Errorf("waited %v, want 1s until Wake", elapsed)
		}
	})
}
