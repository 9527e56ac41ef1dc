package activequeue

import (
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/site"
)

// Limits caps the jobs and workers of a Queue.
type Limits struct {
	// Jobs is the maximum number of waiting jobs. One destination may have a quarter of them.
	Jobs int
	// Connections is the maximum number of workers across all queues.
	Connections int
	// MemoryPressure reports memory pressure, which reduces the workers to an eighth. It is called often, with the
	// window's lock held.
	MemoryPressure func() bool
}

// maxWorkers returns the current worker limit, which is lower under memory pressure.
func (l Limits) maxWorkers() int {
	if l.MemoryPressure() {
		return max(1, l.Connections/8)
	}
	return l.Connections
}

// Queue is the active queue of a process. It is safe for concurrent use. It calls Site methods, which take
// their own locks, while holding its lock, but never blocks otherwise.
type Queue struct {
	limits Limits
	now    func() time.Time

	mu sync.Mutex
	// leaderships is the set of leaderships between AddLeadership and RemoveLeadership.
	leaderships map[Leadership]bool
	entries     map[Key]*entry
	destQueues  map[string]*DestinationQueue
	paced       map[Key]*pause
	parked      map[Key]parkedEntry
	prunedAt    time.Time // when parked was last pruned
	// longest is the queue with the most jobs, as of the last job added or the last call of AcquireWorkers. It may be nil.
	longest *DestinationQueue

	// These fields hold the times at which messages must be routed again: alarms and job deadlines.
	reminders []reminder
	deadlines map[Key]time.Time

	// waiting counts the jobs in queues, and workers the granted worker slots.
	waiting, workers int
	// delegators counts the workers of queues that delegate.
	delegators int
	closed     bool
	// workerExited is signaled when a worker exits.
	workerExited chan struct{}
	// sweepRequests counts the requested sweeps. sweep is closed and replaced on each request.
	sweepRequests  uint64
	sweepRequested chan struct{}
	// drops counts the jobs that did not fit.
	drops uint64
}

// New returns an empty window that uses the clock now.
func New(l Limits, now func() time.Time) *Queue {
	return &Queue{
		limits:      l,
		now:         now,
		leaderships: map[Leadership]bool{},
		entries:     map[Key]*entry{},
		destQueues:  map[string]*DestinationQueue{},
		paced:       map[Key]*pause{},
		parked:      map[Key]parkedEntry{},

		deadlines:      map[Key]time.Time{},
		workerExited:   make(chan struct{}, 1),
		sweepRequested: make(chan struct{}),
	}
}

// AddLeadership registers a leadership. Only messages of registered leaderships are admitted.
func (w *Queue) AddLeadership(leadership Leadership) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leaderships[leadership] = true
}

// Admit marks a message as being routed. It returns false if the message is already tracked, parked or paced, its
// leadership has ended, or the queue is closed.
func (w *Queue) Admit(k Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || !w.leaderships[k.Leadership] || w.entries[k] != nil || (len(w.parked) > 0 && w.parkedLocked(k)) || w.postponeLocked(k) {
		return false
	}
	w.entries[k] = &entry{routing: true}
	return true
}

// Readmit is like Admit for a message that may already have jobs. busy lists the recipients of those jobs.
func (w *Queue) Readmit(k Key) (busy []uint32, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[k]
	switch {
	case w.closed || !w.leaderships[k.Leadership] || (e != nil && e.routing) || w.postponeLocked(k):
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

// MarkRouted marks the end of the routing started by Admit or Readmit.
func (w *Queue) MarkRouted(k Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e := w.entries[k]; e != nil {
		e.routing = false
		w.removeIfIdleLocked(k, e)
	}
}

// removeIfIdleLocked stops tracking a message that has no jobs and is not being routed.
func (w *Queue) removeIfIdleLocked(k Key, e *entry) {
	if !e.routing && len(e.jobs) == 0 {
		delete(w.entries, k)
		delete(w.deadlines, k)
	}
}

// Add hands j to an idle worker for s or queues it in the destination queue. If that or the active queue is full, j or
// a job with a weaker claim is dropped. It reports whether the caller must start a worker for the queue.
func (w *Queue) Add(j *Job, s *site.Site) (start bool) {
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
	destQueue := w.assignLocked(j, s)
	j.waitingSince = j.enqueuedAt
	w.trackDeadlineLocked(j)
	if destQueue.handToIdle(j) {
		e.add(j)
		return false
	}
	start = w.acquireWorkerLocked(destQueue)
	if !start {
		// One destination may use at most a quarter of all places.
		full := destQueue.queue.len() >= w.limits.Jobs/4 || w.waiting >= w.limits.Jobs
		if full && !w.makeSpaceLocked(j) {
			return false
		}
	}
	if w.waiting >= maxPlans {
		j.Plan = nil
	}
	w.entries[j.Key] = e // making space may have dropped its last job
	e.add(j)
	destQueue.queue.push(j)
	w.waiting++
	w.trackLongestLocked(destQueue)
	destQueue.publishDemand()
	return start
}

// assignLocked sets j.Queue to the destination queue of s, creating it if necessary, and returns that queue. It also
// records the job's arrival and the destination's latest recovery time.
func (w *Queue) assignLocked(j *Job, s *site.Site) *DestinationQueue {
	destQueue := w.destQueues[s.Key()]
	if destQueue == nil {
		destQueue = &DestinationQueue{Site: s, delegates: j.Ticket != nil, public: j.Ticket != nil && j.Ticket.IsPublic()}
		w.destQueues[s.Key()] = destQueue
	}
	j.Queue = destQueue
	destQueue.growth.recordArrival(j.SizeBytes)
	j.enqueuedAt = w.now()
	destQueue.divertible = destQueue.divertible || j.Upstreams != nil
	destQueue.queue.setRecoveryTime(s.RecoveredAt())
	return destQueue
}

// acquireWorkerLocked takes a worker slot for the queue and reports success. Some queues cannot use all slots:
//
//   - 2/16 are withheld from queues that already have a worker. A worker runs as long as its queue has jobs, so
//     a few large backlogs would starve other mail.
//   - 3/16 are withheld from destinations not yet reached, and 4/16 from failing ones. Thousands may be
//     unresponsive, or recover, at the same time.
func (w *Queue) acquireWorkerLocked(destQueue *DestinationQueue) bool {
	if destQueue.delegates {
		return w.acquireDelegatorLocked(destQueue)
	}
	withheldSixteenths := 0
	if destQueue.workers > 0 {
		withheldSixteenths = 2
	}
	if _, failing := destQueue.Site.Failing(); failing {
		withheldSixteenths += 4
	} else if !destQueue.Site.LastConnectSucceeded() {
		withheldSixteenths += 3
	}
	limit := w.limits.maxWorkers()
	limit -= limit * withheldSixteenths / 16
	if w.closed || w.workers >= limit || !destQueue.acquireSlot() {
		return false
	}
	w.workers++
	destQueue.workers++
	return true
}

// AcquireWorkers acquires worker slots for the queues that have waiting jobs and may have more workers, and returns
// the queue of each slot.
func (w *Queue) AcquireWorkers() []*DestinationQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*DestinationQueue
	for key, destQueue := range w.destQueues {
		w.sweepIfDrainedLocked(destQueue)
		w.trackLongestLocked(destQueue)
		destQueue.publishDemand()
		switch {
		case destQueue.queue.len() > 0:
			for n := destQueue.workersWanted(); n > 0 && w.acquireWorkerLocked(destQueue); n-- {
				list = append(list, destQueue)
			}
		case destQueue.workers == 0 && !destQueue.dropped:
			delete(w.destQueues, key)
		}
	}
	return list
}

// contendedLocked reports whether waiting jobs may be short of worker slots, in which case idle connections must
// not hold one. Otherwise, after an outage of thousands of destinations, the idle timeout would limit the
// drain rate.
func (w *Queue) contendedLocked() bool {
	limit := w.limits.maxWorkers()
	return w.waiting > 0 && w.workers >= limit-limit/4
}

// Next returns the destination queue's next job, or nil if there is none. It waits up to wait for one, unless other
// queues need the worker's slot or ready reports that the worker has claimed a job in advance. ready is called with the
// queue's lock held, so no Wake is missed.
func (w *Queue) Next(destQueue *DestinationQueue, wait time.Duration, ready func() bool) *Job {
	w.mu.Lock()
	destQueue.queue.setRecoveryTime(destQueue.Site.RecoveredAt())
	j := destQueue.queue.pop()
	if j != nil {
		w.waiting--
		w.sweepIfDrainedLocked(destQueue)
		destQueue.publishDemand()
	}
	if j != nil || wait == 0 || w.closed || w.contendedLocked() || ready() {
		w.mu.Unlock()
		return j
	}
	handoff := make(chan *Job, 1)
	destQueue.idle = append(destQueue.idle, handoff)
	w.mu.Unlock()

	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case j := <-handoff:
		return j
	case <-timer.C:
	}
	w.mu.Lock()
	destQueue.idle = slices.DeleteFunc(destQueue.idle, func(c chan *Job) bool { return c == handoff })
	w.mu.Unlock()
	select {
	case j := <-handoff: // handed over just as the timer fired
		return j
	default:
		return nil
	}
}

// ReleaseWorker releases the slot of a worker that has exited.
func (w *Queue) ReleaseWorker(destQueue *DestinationQueue) {
	w.mu.Lock()
	if destQueue.delegates {
		w.delegators--
	} else {
		w.workers--
	}
	destQueue.workers--
	w.mu.Unlock()
	select {
	case w.workerExited <- struct{}{}:
	default:
	}
}

// WorkerExited returns a channel that is signaled when a worker exits and its slot becomes free.
func (w *Queue) WorkerExited() <-chan struct{} { return w.workerExited }

// Requeue puts a job that could not be tried back at the front of its destination queue.
func (w *Queue) Requeue(j *Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || (!w.leaderships[j.Leadership] && j.Session == nil) {
		w.doneLocked(j)
		return
	}
	j.Plan = nil // the plan has failed or is stale
	j.Queue.queue.pushFront(j)
	j.Queue.publishDemand()
	w.waiting++
	w.trackDeadlineLocked(j)
}

// Done removes a finished job. nextDue is when some of its recipients are next due, or zero if none are. If that is
// now, or the message has other jobs, Done schedules a reminder, because the index scan would miss it.
func (w *Queue) Done(j *Job, nextDue time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doneLocked(j)
	_, known := w.entries[j.Key]
	if !nextDue.IsZero() && w.leaderships[j.Leadership] && (known || !nextDue.After(w.now())) {
		w.reminders = append(w.reminders, reminder{nextDue, j.Key})
	}
}

// doneLocked removes j from its message's entry.
func (w *Queue) doneLocked(j *Job) {
	e := w.entries[j.Key]
	if e == nil {
		return
	}
	e.remove(j)
	w.removeIfIdleLocked(j.Key, e)
}

// TakeDueForRouting removes and returns the messages that must be routed again, each once: those whose reminder, pause
// or deadline has expired, and those that were waiting for a paused source address.
func (w *Queue) TakeDueForRouting() []Key {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	w.pruneParkedLocked(now)
	var keys []Key
	w.reminders = slices.DeleteFunc(w.reminders, func(a reminder) bool {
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
func (w *Queue) TakeStuck(n int, timeout time.Duration) []*Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*Job
	before := w.now().Add(-timeout)
	for _, destQueue := range w.destQueues {
		if destQueue.queue.len() == 0 || !destQueue.Site.StuckSince(before) {
			continue
		}
		old := destQueue.queue.takeOlderThan(before, n-len(list))
		w.waiting -= len(old)
		list = append(list, old...)
	}
	return list
}

// sweepIfDrainedLocked requests a sweep once a queue that dropped jobs has space again. The dropped jobs exist
// only in the index.
func (w *Queue) sweepIfDrainedLocked(destQueue *DestinationQueue) {
	if destQueue.dropped && destQueue.queue.len() < w.limits.Jobs/16 && w.waiting < w.limits.Jobs {
		destQueue.dropped = false
		w.requestSweepLocked()
	}
}

// Sweeps returns the number of sweeps requested so far and a channel that is closed on the next request.
func (w *Queue) Sweeps() (requests uint64, next <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sweepRequests, w.sweepRequested
}

// Dropped returns the total number of jobs that did not fit.
func (w *Queue) Dropped() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.drops
}

// RemoveLeadership unregisters a leadership and drops its waiting jobs. Jobs in progress continue but are not requeued.
func (w *Queue) RemoveLeadership(leadership Leadership) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.leaderships, leadership)
	for _, destQueue := range w.destQueues {
		before := destQueue.queue.len()
		destQueue.queue.filter(func(j *Job) bool { return j.Leadership != leadership })
		w.waiting -= before - destQueue.queue.len()
		if destQueue.queue.len() == 0 && before > 0 {
			destQueue.Site.ClearDemand()
		}
	}
	for k := range w.entries {
		if k.Leadership == leadership {
			delete(w.entries, k)
			delete(w.deadlines, k)
		}
	}
	w.reminders = slices.DeleteFunc(w.reminders, func(a reminder) bool { return a.key.Leadership == leadership })
	maps.DeleteFunc(w.parked, func(k Key, _ parkedEntry) bool { return k.Leadership == leadership })
}

// Close drops all waiting jobs, so that workers exit after their current one and delegated sessions end.
func (w *Queue) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, destQueue := range w.destQueues {
		for _, handoff := range destQueue.idle {
			handoff <- nil
		}
		destQueue.idle = nil
		destQueue.queue.filter(func(j *Job) bool {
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
func (w *Queue) Load() Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := Load{Waiting: w.waiting, Workers: w.workers}
	for _, e := range w.entries {
		x.Jobs += len(e.jobs)
	}
	for _, destQueue := range w.destQueues {
		if _, _, ok := destQueue.Site.Backoff(); ok {
			x.Suspended++
		}
	}
	return x
}

// WaitingBySite returns the number of waiting jobs by destination key.
func (w *Queue) WaitingBySite() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	waiting := map[string]int{}
	for key, destQueue := range w.destQueues {
		if n := destQueue.queue.len(); n > 0 {
			waiting[key] = n
		}
	}
	return waiting
}
