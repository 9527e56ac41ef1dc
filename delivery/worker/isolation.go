package worker

import (
	"context"
	"sync"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/queue/leader"
)

const (
	// maxIsolation is how long one suspect delays the others, unless either is on its last chance. Mail for a
	// slow host is the most likely to be in flight during a crash.
	maxIsolation = time.Minute
	// maxWaitingSuspects limits the suspects that are remembered. A sweep of the due index finds the others.
	maxWaitingSuspects = 1024
	// suspectsWoken is how many suspects are routed again after an attempt. Some may not be deliverable.
	suspectsWoken = 4
)

// isolation runs the jobs of suspect messages one at a time, so that the next crash counts against only one of
// them. It does not delay other mail, and is safe for concurrent use.
type isolation struct {
	mu      sync.Mutex
	running map[*activequeue.Job]time.Time // when each was admitted
	waiting map[activequeue.Key]*activequeue.Job
}

// enter reports whether j may run now. If so, the caller must call leave.
func (s *isolation) enter(j *activequeue.Job, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		s.running = map[*activequeue.Job]time.Time{}
		s.waiting = map[activequeue.Key]*activequeue.Job{}
	}
	for other, since := range s.running {
		strict := max(j.Suspicion, other.Suspicion) == leader.LastChance
		if other.ID == j.ID || (!strict && now.Sub(since) >= maxIsolation) {
			continue
		}
		if len(s.waiting) < maxWaitingSuspects {
			s.waiting[j.Key] = j
		}
		return false
	}
	delete(s.waiting, j.Key)
	s.running[j] = now
	return true
}

// leave ends the turn of j and returns some of the jobs that enter has refused.
func (s *isolation) leave(j *activequeue.Job) (next []*activequeue.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, j)
	for key, waiting := range s.waiting {
		if len(next) == suspectsWoken {
			break
		}
		next = append(next, waiting)
		delete(s.waiting, key)
	}
	return next
}

// runIsolated calls runTask, unless the task is a suspect that must wait for another one.
func (w *worker) runIsolated(t task) (connected bool) {
	if t.job.Suspicion == leader.NotSuspect {
		return w.runTask(t)
	}
	if !w.suspects.enter(t.job, w.o.Now()) {
		w.o.ActiveQueue.Done(t.job, time.Time{})
		return true
	}
	connected = w.runTask(t)
	w.awaitOutcomes() // until then, a crash would still count against this message
	for _, j := range w.suspects.leave(t.job) {
		w.o.ActiveQueue.Done(j, w.o.Now())
	}
	return connected
}

// awaitOutcomes waits up to claimTimeout until the outcomes of the worker's attempts are committed.
func (w *worker) awaitOutcomes() {
	ctx, cancel := context.WithTimeout(w.workCtx, claimTimeout)
	defer cancel()
	if w.unrecorded.Acquire(ctx, maxUnrecorded) == nil {
		w.unrecorded.Release(maxUnrecorded)
	}
}
