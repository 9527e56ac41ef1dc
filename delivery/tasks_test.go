package delivery

import (
	"context"
	"testing"
	"time"
)

// A task that ends must not lose a request that arrived during its last run.
func TestTaskScheduledWhileItRuns(t *testing.T) {
	l := NewProbeScheduler()
	now := time.Unix(1000, 0)
	take := func(want int) []func(context.Context) {
		t.Helper()
		due := l.TakeTasks(func() time.Time { return now })
		if len(due) != want {
			t.Fatalf("%d tasks are due, want %d", len(due), want)
		}
		return due
	}
	once := func(context.Context) time.Duration { return 0 }
	l.Schedule("a", now.Add(time.Second), once)
	l.Schedule("a", now.Add(time.Minute), once)
	take(0)
	now = now.Add(l.UntilNextCheck(now))
	running := take(1)[0]
	l.Schedule("a", now, once)
	take(0)
	running(t.Context())
	take(1)[0](t.Context())
	take(0)
	if now.Unix() != 1001 {
		t.Errorf("the task was due at %d, want the earlier time", now.Unix())
	}
}
