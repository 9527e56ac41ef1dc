package activequeue

import (
	"time"

	"quorumta/delivery/site"
)

// Upstreams lists the upstreams of a job whose router has several. It is immutable once a job refers to it.
type Upstreams struct {
	// Sites lists the upstreams that have not rejected the job, best first, including the queue's own.
	Sites []*site.Site
	// MovesLeft is how many more times the job may switch upstreams after a connection failure.
	MovesLeft int
	// MayAcceptLater is set if an upstream missing from Sites has not rejected the job permanently.
	MayAcceptLater bool
	// Rejected is set if an upstream has rejected the job permanently.
	Rejected bool
}

const (
	// rateLimitWait is how long a job waits for its destination's rate limit before it is diverted. A node that
	// has been idle needs a moment to obtain its share of the rate.
	rateLimitWait = time.Second
	// maxDivertedJobs is the queue length up to which jobs are diverted into it. The rest of a backlog stays where
	// it is until there is space.
	maxDivertedJobs = 1000
)

// FailOver creates a job at another destination for some recipients of old. The caller must still call Done for
// old. It returns the new queue if a worker must be started for it, and otherwise nil.
func (w *Queue) FailOver(old *Job, recipients []uint32, upstreams *Upstreams, to *site.Site) *DestinationQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[old.Key]
	if w.closed || e == nil {
		return nil
	}
	j := *old
	j.Recipients = recipients
	j.Upstreams = upstreams
	e.add(&j)
	w.trackDeadlineLocked(&j)
	if !w.moveLocked(&j, to) {
		return nil
	}
	return j.Queue
}

// Divert moves jobs from failing, suspended or rate-limited destinations to their best other upstream that is
// ready. It returns one queue for each worker to start. suspended is called with the window's lock held.
func (w *Queue) Divert(suspended func(*site.Site) bool) (starts []*DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := diversion{w: w, suspended: suspended, capacity: map[*site.Site]int{}}
	for _, destQueue := range w.destQueues {
		if destQueue.divertible && destQueue.queue.len() > 0 {
			d.takeFrom(destQueue)
		}
	}
	w.waiting -= len(d.moves)
	for _, m := range d.moves {
		// Copy the job, because its Queue is read without the lock.
		j := *m.job
		if e := w.entries[j.Key]; e != nil {
			e.remove(m.job)
			e.add(&j)
		}
		if w.moveLocked(&j, m.to) {
			starts = append(starts, j.Queue)
		}
	}
	return starts
}

// diversion holds the state of one call of Divert.
type diversion struct {
	w         *Queue
	suspended func(*site.Site) bool
	// capacity caches how many more jobs each destination can take.
	capacity map[*site.Site]int
	moves    []move
}

type move struct {
	job *Job
	to  *site.Site
}

// takeFrom removes the jobs that should be diverted from destQueue and adds them to d.moves.
func (d *diversion) takeFrom(destQueue *DestinationQueue) {
	enqueuedBefore := d.w.now()
	switch state := destQueue.Site.Readiness(); {
	case d.suspended(destQueue.Site) || state == site.Down || state == site.Recovering: // divert without waiting for rateLimitWait
	case state == site.Ready:
		return
	default:
		enqueuedBefore = enqueuedBefore.Add(-rateLimitWait)
	}
	destQueue.queue.filter(func(j *Job) bool {
		if j.Upstreams == nil || j.enqueuedAt.After(enqueuedBefore) {
			return true
		}
		for _, s := range j.Upstreams.Sites {
			if s.Key() != destQueue.Site.Key() && d.capacityAt(s) > 0 {
				d.capacity[s]--
				d.moves = append(d.moves, move{j, s})
				return false
			}
		}
		return true
	})
}

// capacityAt returns how many more jobs may be diverted to s.
func (d *diversion) capacityAt(s *site.Site) int {
	capacity, known := d.capacity[s]
	if known {
		return capacity
	}
	if state := s.Readiness(); !d.suspended(s) {
		switch state {
		case site.Ready, site.NoShare:
			capacity = maxDivertedJobs
		case site.Recovering:
			capacity = 1
		}
	}
	if destQueue := d.w.destQueues[s.Key()]; destQueue != nil {
		capacity -= destQueue.queue.len()
	}
	d.capacity[s] = capacity
	return capacity
}

// moveLocked puts a job that is in no queue into the queue of to. It ignores the destination's share of the
// window, since the job already had a place. It reports whether a worker must be started.
func (w *Queue) moveLocked(j *Job, to *site.Site) (start bool) {
	j.Plan = nil // the plan refers to the old destination
	destQueue := w.assignLocked(j, to)
	if destQueue.handToIdle(j) {
		return false
	}
	destQueue.queue.push(j)
	w.waiting++
	return w.acquireWorkerLocked(destQueue)
}
