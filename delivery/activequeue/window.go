package activequeue

import (
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/site"
)

// Limits caps the jobs and workers of a Window.
type Limits struct {
	// Jobs is the maximum number of waiting jobs. One destination may have a quarter of them.
	Jobs int
	// Connections is the maximum number of workers across all queues.
	Connections int
	// Pressed reports memory pressure, which reduces the workers to an eighth. It is called often, with the
	// window's lock held.
	Pressed func() bool
}

// maxWorkers returns the current worker limit, which is lower under memory pressure.
func (l Limits) maxWorkers() int {
	if l.Pressed() {
		return max(1, l.Connections/8)
	}
	return l.Connections
}

// Window is the active queue of a process. It is safe for concurrent use. It calls Site methods, which take
// their own locks, while holding its lock, but never blocks otherwise.
type Window struct {
	limits Limits
	now    func() time.Time

	mu sync.Mutex
	// held is the set of leaderships between AddLeadership and RemoveLeadership.
	held       map[Leadership]bool
	entries    map[Key]*entry
	destQueues map[string]*DestinationQueue
	paced      map[Key]*pause
	parked     map[Key]parking
	prunedAt   time.Time // when parked was last pruned
	// longest is the queue with the most jobs, as of the last job added or the last call of AcquireWorkers. It may be nil.
	longest *DestinationQueue

	// These fields hold the times at which messages must be routed again: alarms and job deadlines.
	timers    []reminder
	deadlines map[Key]time.Time

	// waiting counts the jobs in queues, and workers the granted worker slots.
	waiting, workers int
	// delegators counts the workers of queues that delegate.
	delegators int
	closed     bool
	// workerExited is signaled when a worker exits.
	workerExited chan struct{}
	// sweeps counts the requested sweeps. sweep is closed and replaced on each request.
	sweeps uint64
	sweep  chan struct{}
	// drops counts the jobs that did not fit.
	drops uint64
}

// New returns an empty window that uses the clock now.
func New(l Limits, now func() time.Time) *Window {
	return &Window{
		limits:     l,
		now:        now,
		held:       map[Leadership]bool{},
		entries:    map[Key]*entry{},
		destQueues: map[string]*DestinationQueue{},
		paced:      map[Key]*pause{},
		parked:     map[Key]parking{},

		deadlines:    map[Key]time.Time{},
		workerExited: make(chan struct{}, 1),
		sweep:        make(chan struct{}),
	}
}

// AddLeadership registers a leadership. Only messages of registered leaderships are admitted.
func (w *Window) AddLeadership(leadership Leadership) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held[leadership] = true
}

// Admit marks a message as being routed. It returns false if the message is already tracked, parked or paced, its
// leadership has ended, or the window is closed.
func (w *Window) Admit(k Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || !w.held[k.Office] || w.entries[k] != nil || (len(w.parked) > 0 && w.parkedLocked(k)) || w.postponeLocked(k) {
		return false
	}
	w.entries[k] = &entry{routing: true}
	return true
}

// Readmit is like Admit for a message that may already have jobs. busy lists the recipients of those jobs.
func (w *Window) Readmit(k Key) (busy []uint32, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[k]
	switch {
	case w.closed || !w.held[k.Office] || (e != nil && e.routing) || w.postponeLocked(k):
		return nil, false
	case e == nil:
		e = &entry{}
		w.entries[k] = e
	}
	e.routing = true
	for _, j := range e.jobs {
		busy = append(busy, j.Recipients...)
	}
	return busy, true
}

// Routed marks the end of the routing started by Admit or Readmit.
func (w *Window) Routed(k Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e := w.entries[k]; e != nil {
		e.routing = false
		w.removeIfIdleLocked(k, e)
	}
}

// removeIfIdleLocked stops tracking a message that has no jobs and is not being routed.
func (w *Window) removeIfIdleLocked(k Key, e *entry) {
	if !e.routing && len(e.jobs) == 0 {
		delete(w.entries, k)
		delete(w.deadlines, k)
	}
}

// Add hands j to an idle worker for s or queues it in the destination queue. If that or the window is full, j or a job
// with a weaker claim is dropped. It reports whether the caller must start a worker for the queue.
func (w *Window) Add(j *Job, s *site.Site) (start bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[j.Key]
	if e == nil && j.Session != nil { // the shard's leader tracks the message
		e = &entry{}
		w.entries[j.Key] = e
		defer w.removeIfIdleLocked(j.Key, e)
	}
	if w.closed || e == nil {
		return false
	}
	dq := w.assignLocked(j, s)
	j.since = j.arrived
	w.trackDeadlineLocked(j)
	if dq.handToIdle(j) {
		e.add(j)
		return false
	}
	start = w.acquireWorkerLocked(dq)
	if !start {
		full := dq.queue.len() >= w.limits.Jobs/4 || w.waiting >= w.limits.Jobs
		if full && !w.makeSpaceLocked(j) {
			return false
		}
	}
	if w.waiting >= maxPlans {
		j.Plan = nil
	}
	w.entries[j.Key] = e // making space may have dropped its last job
	e.add(j)
	dq.queue.push(j)
	w.waiting++
	w.trackLongestLocked(dq)
	dq.publishDemand()
	return start
}

// assignLocked sets j.Lane to the queue of s, creating it if necessary, and returns the queue.
func (w *Window) assignLocked(j *Job, s *site.Site) *DestinationQueue {
	dq := w.destQueues[s.Key()]
	if dq == nil {
		dq = &DestinationQueue{Site: s, delegates: j.Ticket != nil, public: j.Ticket != nil && j.Ticket.IsPublic()}
		w.destQueues[s.Key()] = dq
	}
	j.Lane = dq
	dq.growth.recordArrival(j.SizeBytes)
	j.arrived = w.now()
	dq.divertible = dq.divertible || j.WaysOut != nil
	dq.queue.setRecoveryTime(s.RecoveredAt())
	return dq
}

// acquireWorkerLocked takes a worker slot for the queue and reports success. Some queues cannot use all slots:
//
//   - 2/16 are withheld from queues that already have a worker. A worker runs as long as its queue has jobs, so
//     a few large backlogs would starve other mail.
//   - 3/16 are withheld from destinations not yet reached, and 4/16 from failing ones. Thousands may be
//     unresponsive, or recover, at the same time.
func (w *Window) acquireWorkerLocked(dq *DestinationQueue) bool {
	if dq.delegates {
		return w.acquireDelegatorLocked(dq)
	}
	kept := 0
	if dq.workers > 0 {
		kept = 2
	}
	if _, failing := dq.Site.Failing(); failing {
		kept += 4
	} else if !dq.Site.Reached() {
		kept += 3
	}
	limit := w.limits.maxWorkers()
	limit -= limit * kept / 16
	if w.closed || w.workers >= limit || !dq.acquireSlot() {
		return false
	}
	w.workers++
	dq.workers++
	return true
}

// AcquireWorkers acquires worker slots for the queues that have waiting jobs and may have more workers, and returns
// the queue of each slot.
func (w *Window) AcquireWorkers() []*DestinationQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*DestinationQueue
	for key, dq := range w.destQueues {
		w.sweepIfDrainedLocked(dq)
		w.trackLongestLocked(dq)
		dq.publishDemand()
		switch {
		case dq.queue.len() > 0:
			for n := dq.workersWanted(); n > 0 && w.acquireWorkerLocked(dq); n-- {
				list = append(list, dq)
			}
		case dq.workers == 0 && !dq.dropped:
			delete(w.destQueues, key)
		}
	}
	return list
}

// contendedLocked reports whether waiting jobs may be short of worker slots, in which case idle connections must
// not hold one. Otherwise, after an outage of thousands of destinations, the idle timeout would limit the
// drain rate.
func (w *Window) contendedLocked() bool {
	limit := w.limits.maxWorkers()
	return w.waiting > 0 && w.workers >= limit-limit/4
}

// Next returns the queue's next job. It waits up to wait for one, unless other queues need the worker's slot. It
// returns nil if the worker should exit.
// It does not wait if ready reports a job claimed ahead. ready is called with the window's lock held, so no Wake is
// missed.
func (w *Window) Next(dq *DestinationQueue, wait time.Duration, ready func() bool) *Job {
	w.mu.Lock()
	dq.queue.setRecoveryTime(dq.Site.RecoveredAt())
	j := dq.queue.pop()
	if j != nil {
		w.waiting--
		w.sweepIfDrainedLocked(dq)
		dq.publishDemand()
	}
	if j != nil || wait == 0 || w.closed || w.contendedLocked() || ready() {
		w.mu.Unlock()
		return j
	}
	handoff := make(chan *Job, 1)
	dq.idle = append(dq.idle, handoff)
	w.mu.Unlock()

	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case j := <-handoff:
		return j
	case <-timer.C:
	}
	w.mu.Lock()
	dq.idle = slices.DeleteFunc(dq.idle, func(c chan *Job) bool { return c == handoff })
	w.mu.Unlock()
	select {
	case j := <-handoff: // handed over just as the timer fired
		return j
	default:
		return nil
	}
}

// ReleaseWorker releases the slot of a worker that has exited.
func (w *Window) ReleaseWorker(dq *DestinationQueue) {
	w.mu.Lock()
	if dq.delegates {
		w.delegators--
	} else {
		w.workers--
	}
	dq.workers--
	w.mu.Unlock()
	select {
	case w.workerExited <- struct{}{}:
	default:
	}
}

// WorkerExited returns a channel that is signaled when a worker exits and its slot becomes free.
func (w *Window) WorkerExited() <-chan struct{} { return w.workerExited }

// Requeue puts a job that could not be tried back at the front of its destination queue.
func (w *Window) Requeue(j *Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || (!w.held[j.Office] && j.Session == nil) {
		w.doneLocked(j)
		return
	}
	j.Plan = nil // the plan has failed or is stale
	j.Lane.queue.pushFront(j)
	j.Lane.publishDemand()
	w.waiting++
	w.trackDeadlineLocked(j)
}

// Done removes a finished job. again is when some of its recipients are next due, or zero if none are. If that
// is now, or the message has other jobs, Done sets an alarm, because the index scan would miss it.
func (w *Window) Done(j *Job, again time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doneLocked(j)
	_, known := w.entries[j.Key]
	if !again.IsZero() && w.held[j.Office] && (known || !again.After(w.now())) {
		w.timers = append(w.timers, reminder{again, j.Key})
	}
}

// doneLocked removes j from its message's entry.
func (w *Window) doneLocked(j *Job) {
	e := w.entries[j.Key]
	if e == nil {
		return
	}
	e.remove(j)
	w.removeIfIdleLocked(j.Key, e)
}

// TakeDueForRouting returns the messages that must be routed again, each once: those whose alarm, pause or deadline has
// expired, and those that were waiting for a paused source address.
func (w *Window) TakeDueForRouting() []Key {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	w.pruneParkedLocked(now)
	var keys []Key
	w.timers = slices.DeleteFunc(w.timers, func(a reminder) bool {
		if a.at.After(now) {
			return false
		}
		keys = append(keys, a.key)
		return true
	})
	keys = slices.Concat(keys, w.takePostponedLocked(now), w.takeOverdueLocked(now), w.takeYieldingLocked())
	seen := map[Key]bool{}
	return slices.DeleteFunc(keys, func(k Key) bool {
		repeated := seen[k]
		seen[k] = true
		return repeated
	})
}

// TakeStuck removes and returns up to n jobs that have waited for longer than timeout, during which their
// destination has been failing.
func (w *Window) TakeStuck(n int, timeout time.Duration) []*Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*Job
	before := w.now().Add(-timeout)
	for _, dq := range w.destQueues {
		if dq.queue.len() == 0 || !dq.Site.StuckSince(before) {
			continue
		}
		old := dq.queue.takeOlderThan(before, n-len(list))
		w.waiting -= len(old)
		list = append(list, old...)
	}
	return list
}

// sweepIfDrainedLocked requests a sweep once a queue that dropped jobs has space again. The dropped jobs exist
// only in the index.
func (w *Window) sweepIfDrainedLocked(dq *DestinationQueue) {
	if dq.dropped && dq.queue.len() < w.limits.Jobs/16 && w.waiting < w.limits.Jobs {
		dq.dropped = false
		w.requestSweepLocked()
	}
}

// Sweeps returns the number of sweeps requested so far and a channel that is closed on the next request.
func (w *Window) Sweeps() (requests uint64, next <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sweeps, w.sweep
}

// Dropped returns the total number of jobs that did not fit.
func (w *Window) Dropped() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.drops
}

// RemoveLeadership unregisters a leadership and drops its waiting jobs. Jobs in progress continue but are not requeued.
func (w *Window) RemoveLeadership(leadership Leadership) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.held, leadership)
	for _, dq := range w.destQueues {
		before := dq.queue.len()
		dq.queue.filter(func(j *Job) bool { return j.Office != leadership })
		w.waiting -= before - dq.queue.len()
		if dq.queue.len() == 0 && before > 0 {
			dq.Site.ClearDemand()
		}
	}
	for k := range w.entries {
		if k.Office == leadership {
			delete(w.entries, k)
			delete(w.deadlines, k)
		}
	}
	w.timers = slices.DeleteFunc(w.timers, func(a reminder) bool { return a.key.Office == leadership })
	maps.DeleteFunc(w.parked, func(k Key, _ parking) bool { return k.Office == leadership })
}

// Close drops all waiting jobs, so that workers exit after their current one and delegated sessions end.
func (w *Window) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, dq := range w.destQueues {
		for _, handoff := range dq.idle {
			handoff <- nil
		}
		dq.idle = nil
		dq.queue.filter(func(j *Job) bool {
			w.doneLocked(j)
			return false
		})
	}
	w.waiting = 0
}

// Load counts a window's jobs, the jobs waiting for a connection, the workers, and the queues whose destination
// is backing off.
type Load struct {
	Jobs, Waiting, Workers, Suspended int
}

// Load returns the window's current counts.
func (w *Window) Load() Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := Load{Waiting: w.waiting, Workers: w.workers}
	for _, e := range w.entries {
		x.Jobs += len(e.jobs)
	}
	for _, dq := range w.destQueues {
		if _, _, ok := dq.Site.Backoff(); ok {
			x.Suspended++
		}
	}
	return x
}

// Waiting returns the number of waiting jobs by destination key.
func (w *Window) Waiting() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	waiting := map[string]int{}
	for key, dq := range w.destQueues {
		if n := dq.queue.len(); n > 0 {
			waiting[key] = n
		}
	}
	return waiting
}
