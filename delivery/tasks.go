package delivery

import (
	"context"
	"time"
)

// probeTask is a recurring probe that needs no sample recipient.
type probeTask struct {
	run func(context.Context) time.Duration
	// nextAt is when the next run is due. It is zero during a run, unless the task has been scheduled again.
	nextAt time.Time
	busy   bool
}

// Schedule makes run due at the given time. run returns the delay until its next run, or 0 to end the task. If a task
// has that name already, run replaces its function and the earlier time applies. A task never runs twice at once.
func (l *ProbeScheduler) Schedule(name string, at time.Time, run func(context.Context) (nextRun time.Duration)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tasks[name]
	if t == nil {
		t = &probeTask{}
		l.tasks[name] = t
	}
	t.run = run
	t.advance(at)
	l.notify()
}

// advance makes the task due no later than at.
func (t *probeTask) advance(at time.Time) {
	if t.nextAt.IsZero() || at.Before(t.nextAt) {
		t.nextAt = at
	}
}

// TakeTasks returns a function for each task that is due, which runs and reschedules it. The caller must call them all.
func (l *ProbeScheduler) TakeTasks(now func() time.Time) (due []func(context.Context)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, t := range l.tasks {
		if t.busy || now().Before(t.nextAt) {
			continue
		}
		t.busy = true
		t.nextAt = time.Time{}
		run := t.run
		due = append(due, func(ctx context.Context) {
			nextRun := minProbeBackoff // applies after a panic
			defer func() { l.finishTask(name, nextRun, now()) }()
			nextRun = run(ctx)
		})
	}
	return due
}

// finishTask reschedules or removes a task after a run.
func (l *ProbeScheduler) finishTask(name string, nextRun time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tasks[name]
	t.busy = false
	if nextRun > 0 {
		t.advance(now.Add(nextRun))
	}
	if t.nextAt.IsZero() {
		delete(l.tasks, name)
	}
	l.notify()
}
