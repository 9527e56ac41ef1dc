package worker

import (
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/delivery/window"
	"quorumta/queue"
)

// These limits bound the deliveries that a crash leaves in doubt (PROTOCOL 32).
const (
	// maxUnrecorded is how many messages per connection may be claimed and started without a committed outcome
	// when commit latency is high. With low latency the limit is half of that.
	maxUnrecorded = 4
	// maxAhead is how many messages per connection are claimed ahead when commit latency is high. With low
	// latency none are.
	maxAhead = 4
)

// task is a job handed to a worker. A task that was claimed ahead already has its attempt and span.
type task struct {
	job     *window.Job
	attempt *Attempt
	span    trace.Span
}

// prefetchQueue holds the tasks claimed ahead for a lane. When replicas are far apart, a claim takes longer
// than a delivery, so enough claims are made in advance that the server never waits for one. All connections
// of the lane share the queue, so an unresponsive server delays only its own message.
type prefetchQueue struct {
	mu      sync.Mutex
	workers int
	ready   []task // oldest first
	pending int    // tasks being prepared
	// depth is the target number of ready and pending tasks. calm counts consecutive messages that did not
	// wait for their claim.
	depth, calm int
}

// prefetchQueues holds the prefetch queue of each lane that has workers. It is safe for concurrent use.
type prefetchQueues struct {
	mu  sync.Mutex
	all map[*window.Lane]*prefetchQueue
}

// join registers a worker for the lane and returns the lane's prefetch queue.
func (s *prefetchQueues) join(l *window.Lane) *prefetchQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.all[l]
	if x == nil {
		if s.all == nil {
			s.all = map[*window.Lane]*prefetchQueue{}
		}
		x = &prefetchQueue{}
		s.all[l] = x
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.workers++
	return x
}

// leave unregisters a worker. If it was the last one, leave returns the remaining tasks.
func (s *prefetchQueues) leave(l *window.Lane) []task {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.all[l]
	x.mu.Lock()
	defer x.mu.Unlock()
	x.workers--
	if x.workers > 0 {
		return nil
	}
	delete(s.all, l)
	left := x.ready
	x.ready = nil
	return left
}

// take removes and returns the oldest ready task.
func (x *prefetchQueue) take() (t task, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.ready) == 0 {
		return t, false
	}
	t = x.ready[0]
	x.ready[0] = task{}
	x.ready = x.ready[1:]
	return t, true
}

// hasReady reports whether a task is ready.
func (x *prefetchQueue) hasReady() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.ready) > 0
}

// reserve reports whether another task should be claimed ahead. If so, the caller must call add.
func (x *prefetchQueue) reserve() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.ready)+x.pending >= min(x.depth, maxAhead*x.workers) {
		return false
	}
	x.pending++
	return true
}

// add completes a reservation and appends t, unless t has no job. It returns false, without appending, if no
// worker is left.
func (x *prefetchQueue) add(t task) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pending--
	if t.job != nil && x.workers > 0 {
		x.ready = append(x.ready, t)
	}
	return x.workers > 0
}

// adjustDepth adapts the prefetch depth to whether commit latency is high and whether the last message had to
// wait for its claim.
func (x *prefetchQueue) adjustDepth(far, waited bool) {
	const enough = 16
	x.mu.Lock()
	defer x.mu.Unlock()
	x.calm++
	switch {
	case !far:
		x.depth = 0
	case waited:
		x.depth, x.calm = min(x.depth+1, maxAhead*x.workers), 0
	case x.calm >= enough:
		x.depth, x.calm = max(0, x.depth-1), 0
	}
}

// nextTask returns the worker's next task, waiting up to wait for one, and starts claiming further jobs ahead.
func (w *worker) nextTask(wait time.Duration) (t task, ok bool) {
	if t, ok = w.prefetch.take(); !ok {
		t.job = w.o.Window.NextUnless(w.lane, wait, w.prefetch.hasReady)
		if t.job == nil { // another worker may have claimed one ahead in the meantime
			return w.prefetch.take()
		}
	}
	for w.prefetch.reserve() {
		j := w.o.Window.Ahead(w.lane)
		if j == nil {
			w.prefetch.add(task{})
			break
		}
		w.o.Recorders.Go(func() { w.claimAhead(w.prefetch, j) })
	}
	return t, true
}

// claimAhead prepares an attempt for j and adds it to the prefetch queue. It claims only single-recipient
// jobs, because the server may accept fewer recipients per transaction than the job has.
func (p *Pool) claimAhead(x *prefetchQueue, j *window.Job) {
	t := p.prepareTask(j)
	if t.attempt != nil && len(t.attempt.recipients) == 1 {
		t.attempt.beginClaim()
	}
	switch ok := x.add(t); {
	case t.job == nil:
	case ok:
		p.o.Window.Wake(j.Lane)
	default:
		p.putBack(t)
	}
}

// stillDeliverable reports whether a task that was claimed ahead may still go to this destination. It may have
// waited for minutes behind unresponsive servers while suspensions and routes changed.
func (w *worker) stillDeliverable(t task) bool {
	a, s := t.attempt, w.lane.Site
	if w.isSuspended(a) || a.begun && !a.office.Goes(a.Message) { // unclaimed recipients are checked when they are claimed
		return false
	}
	return w.o.Now().Sub(a.began) <= freshFor || w.reroute(trace.ContextWithSpan(w.work, t.span), a, s)
}

// isSuspended reports whether the destination or any recipient of the attempt is suspended.
func (w *worker) isSuspended(a *Attempt) bool {
	return w.o.Suspensions.Waits(w.lane.Site) || len(w.o.Suspensions.Free(a.Message, a.recipients)) < len(a.recipients)
}

// putBack gives up a task that was not carried out, and returns its claim if it has one.
func (p *Pool) putBack(t task) {
	if t.attempt == nil {
		p.o.Window.Requeue(t.job)
		return
	}
	t.span.End()
	a := t.attempt
	if !a.begun {
		p.o.Window.Done(t.job, p.o.Now())
		return
	}
	p.o.Recorders.Go(func() {
		again := a.Record(sameVerdict(a.recipients, outcome.Returned, site.Failure{}))
		p.o.Window.Done(t.job, p.toLocalTime(a.office, again))
	})
}

// fencingCheck runs Attempt.fencingCheck after checking for suspensions, and records whether the claim kept
// the server waiting.
func (w *worker) fencingCheck(a *Attempt) error {
	const noticeable = time.Millisecond
	far, waited := a.office.Far(), false
	if far {
		began := time.Now()
		_ = a.awaitClaim() // a.fencingCheck returns the same error
		waited = time.Since(began) > noticeable
	}
	w.prefetch.adjustDepth(far, waited)
	if w.isSuspended(a) {
		return queue.ErrStale
	}
	return a.fencingCheck()
}
