package worker

import (
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/queue/leader"
)

// These limits bound the deliveries that a crash leaves in doubt (PROTOCOL 32).
const (
	// maxUnrecorded is how many messages per connection may be claimed and started without a committed outcome
	// when commit latency is high. With low latency the limit is half of that.
	maxUnrecorded = 4
	// maxPrefetch is how many messages per connection are claimed ahead when commit latency is high. With low
	// latency none are.
	maxPrefetch = 4
)

// task is a job handed to a worker. A task that was claimed ahead already has its attempt and span.
type task struct {
	job     *activequeue.Job
	attempt *Attempt
	span    trace.Span
}

// prefetchQueue holds the tasks claimed ahead for a destination queue. When replicas are far apart, a claim takes
// longer than a delivery, so enough claims are made in advance that the server never waits for one. All
// connections of the destination share the queue, so an unresponsive server delays only its own message.
type prefetchQueue struct {
	mu      sync.Mutex
	workers int
	ready   []task // oldest first
	pending int    // tasks being prepared
	// depth is the target number of ready and pending tasks. unblocked counts consecutive messages that did not
	// wait for their claim.
	depth, unblocked int
}

// prefetchQueues holds the prefetch queue of each destination queue that has workers. It is safe for concurrent use.
type prefetchQueues struct {
	mu  sync.Mutex
	all map[*activequeue.DestinationQueue]*prefetchQueue
}

// join registers a worker for the destination queue and returns its prefetch queue.
func (p *prefetchQueues) join(dq *activequeue.DestinationQueue) *prefetchQueue {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.all[dq]
	if x == nil {
		if p.all == nil {
			p.all = map[*activequeue.DestinationQueue]*prefetchQueue{}
		}
		x = &prefetchQueue{}
		p.all[dq] = x
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.workers++
	return x
}

// leave unregisters a worker. If it was the last one, leave returns the remaining tasks.
func (p *prefetchQueues) leave(dq *activequeue.DestinationQueue) []task {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.all[dq]
	x.mu.Lock()
	defer x.mu.Unlock()
	x.workers--
	if x.workers > 0 {
		return nil
	}
	delete(p.all, dq)
	left := x.ready
	x.ready = nil
	return left
}

// take removes and returns the oldest ready task.
func (q *prefetchQueue) take() (t task, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ready) == 0 {
		return t, false
	}
	t = q.ready[0]
	q.ready[0] = task{}
	q.ready = q.ready[1:]
	return t, true
}

// hasReady reports whether a task is ready.
func (q *prefetchQueue) hasReady() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.ready) > 0
}

// reserve reports whether another task should be claimed ahead. If so, the caller must call add.
func (q *prefetchQueue) reserve() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ready)+q.pending >= min(q.depth, maxPrefetch*q.workers) {
		return false
	}
	q.pending++
	return true
}

// add completes a reservation and appends t, unless t has no job. It returns false, without appending, if no
// worker is left.
func (q *prefetchQueue) add(t task) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending--
	if t.job != nil && q.workers > 0 {
		q.ready = append(q.ready, t)
	}
	return q.workers > 0
}

// adjustDepth adapts the prefetch depth to whether commit latency is high and whether the last message had to
// wait for its claim.
func (q *prefetchQueue) adjustDepth(highLatency, waited bool) {
	const shrinkAfter = 16
	q.mu.Lock()
	defer q.mu.Unlock()
	q.unblocked++
	switch {
	case !highLatency:
		q.depth = 0
	case waited:
		q.depth = min(q.depth+1, maxPrefetch*q.workers)
		q.unblocked = 0
	case q.unblocked >= shrinkAfter:
		q.depth = max(0, q.depth-1)
		q.unblocked = 0
	}
}

// nextTask returns the worker's next task, waiting up to wait for one, and starts claiming further jobs ahead.
func (w *worker) nextTask(wait time.Duration) (t task, ok bool) {
	t, ok = w.prefetch.take()
	if !ok {
		t.job = w.o.ActiveQueue.Next(w.destQueue, wait, w.prefetch.hasReady)
		if t.job == nil { // another worker may have claimed one ahead in the meantime
			return w.prefetch.take()
		}
	}
	for w.prefetch.reserve() {
		j := w.o.ActiveQueue.Prefetch(w.destQueue)
		if j == nil {
			w.prefetch.add(task{})
			break
		}
		w.o.Recorders.Go(func() { w.prefetchClaims(w.prefetch, j) })
	}
	return t, true
}

// prefetchClaims prepares an attempt for j and adds it to the prefetch queue. It claims only single-recipient
// jobs, because the server may accept fewer recipients per transaction than the job has.
func (p *Pool) prefetchClaims(x *prefetchQueue, j *activequeue.Job) {
	t := task{job: j}
	if j.Suspicion == leader.NotSuspect { // a suspect must not be claimed before its turn
		t = p.prepareTask(j)
	}
	if t.attempt != nil && len(t.attempt.recipients) == 1 && !t.attempt.isSecondTry() { // that may end without an outcome
		t.attempt.beginClaim()
	}
	ok := x.add(t)
	if t.job == nil {
		return
	}
	if ok {
		p.o.ActiveQueue.Wake(j.Queue)
	} else {
		p.requeue(t)
	}
}

// stillDeliverable reports whether a task that was claimed ahead may still go to this destination. It may have
// waited for minutes behind unresponsive servers while suspensions and routes changed.
func (w *worker) stillDeliverable(t task) bool {
	a := t.attempt
	s := w.destQueue.Site
	if w.isSuspended(a) || (a.proposed && !a.leader.IsDeliverable(a.Message, a.recipients)) { // unclaimed recipients are checked when they are claimed
		return false
	}
	return w.o.Now().Sub(a.startedAt) <= planTTL || w.reroute(trace.ContextWithSpan(w.workCtx, t.span), a, s)
}

// isSuspended reports whether the destination or any recipient of the attempt is suspended.
func (w *worker) isSuspended(a *Attempt) bool {
	return w.o.Suspensions.IsSuspended(w.destQueue.Site) || len(w.o.Suspensions.Unsuspended(a.Message, a.recipients)) < len(a.recipients)
}

// requeue gives up a task that was not carried out, and returns its claim if it has one.
func (p *Pool) requeue(t task) {
	if t.attempt == nil {
		p.o.ActiveQueue.Requeue(t.job)
		return
	}
	t.span.End()
	a := t.attempt
	if !a.proposed {
		p.o.ActiveQueue.Done(t.job, p.o.Now())
		return
	}
	p.o.Recorders.Go(func() {
		nextDue := a.Record(uniformVerdicts(a.recipients, outcome.Returned, site.Failure{}))
		p.o.ActiveQueue.Done(t.job, p.toLocalTime(a.leader, nextDue))
	})
}

// fencingCheck runs Attempt.fencingCheck after checking for suspensions, and records whether the claim kept
// the server waiting.
func (w *worker) fencingCheck(a *Attempt) error {
	const noticeable = time.Millisecond
	highLatency := a.leader.HasDistantReplicas()
	waited := false
	if highLatency {
		start := time.Now()
		_ = a.awaitClaim() // a.fencingCheck returns the same error
		waited = time.Since(start) > noticeable
	}
	w.prefetch.adjustDepth(highLatency, waited)
	if w.isSuspended(a) {
		return leader.ErrStale
	}
	return a.fencingCheck()
}
