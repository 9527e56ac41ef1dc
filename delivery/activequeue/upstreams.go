package activequeue

import (
	"time"

	"quorumta/delivery/site"
)

// Upstreams lists the upstreams of a job whose router has several. It is immutable once a job refers to it.
type Upstreams struct {
	// Sites lists the upstreams that have not rejected the job, best first, including the queue's own.
	Sites []*site.Site
	// Moves is how many more times the job may switch upstreams after a connection failure.
	Moves int
	// MayTakeLater is set if an upstream missing from Sites has not rejected the job permanently.
	MayTakeLater bool
	// Rejected is set if an upstream has rejected the job permanently.
	Rejected bool
}

const (
	// shareWait is how long a job waits for its destination's rate limit before it is diverted. A node that
	// has been idle needs a moment to obtain its share of the rate.
	shareWait = time.Second
	// maxDiverted is the queue length up to which jobs are diverted into it. The rest of a backlog stays where
	// it is until there is space.
	maxDiverted = 1000
)

// FailOver creates a job at another destination for some recipients of old. The caller must still call Done for
// old. It returns the new queue if a worker must be started for it, and otherwise nil.
func (w *Window) FailOver(old *Job, recipients []uint32, upstreams *Upstreams, to *site.Site) *DestinationQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[old.Key]
	if w.closed || e == nil {
		return nil
	}
	j := *old
	j.Recipients = recipients
	j.WaysOut = upstreams
	e.add(&j)
	w.trackDeadlineLocked(&j)
	if !w.moveLocked(&j, to) {
		return nil
	}
	return j.Lane
}

// Divert moves jobs from failing, suspended or rate-limited destinations to their best other upstream that is
// ready. It returns one queue for each worker to start. suspended is called with the window's lock held.
func (w *Window) Divert(suspended func(*site.Site) bool) (starts []*DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := diversion{w: w, suspended: suspended, capacity: map[*site.Site]int{}}
	for _, dq := range w.destQueues {
		if dq.divertible && dq.queue.len() > 0 {
			d.takeFrom(dq)
		}
	}
	w.waiting -= len(d.moves)
	for _, m := range d.moves {
		// Copy the job, because its Lane is read without the lock.
		j := *m.job
		if e := w.entries[j.Key]; e != nil {
			e.remove(m.job)
			e.add(&j)
		}
		if w.moveLocked(&j, m.to) {
			starts = append(starts, j.Lane)
		}
	}
	return starts
}

// diversion holds the state of one call of Divert.
type diversion struct {
	w         *Window
	suspended func(*site.Site) bool
	// capacity caches how many more jobs each destination can take.
	capacity map[*site.Site]int
	moves    []move
}

type move struct {
	job *Job
	to  *site.Site
}

// takeFrom removes the jobs that should be diverted from dq and adds them to d.moves.
func (d *diversion) takeFrom(dq *DestinationQueue) {
	before := d.w.now()
	switch state := dq.Site.Readiness(); {
	case d.suspended(dq.Site) || state == site.Down || state == site.Recovering: // divert without waiting for shareWait
	case state == site.Ready:
		return
	default:
		before = before.Add(-shareWait)
	}
	dq.queue.filter(func(j *Job) bool {
		if j.WaysOut == nil || j.arrived.After(before) {
			return true
		}
		for _, s := range j.WaysOut.Sites {
			if s.Key() != dq.Site.Key() && d.capacityAt(s) > 0 {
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
			capacity = maxDiverted
		case site.Recovering:
			capacity = 1
		}
	}
	if dq := d.w.destQueues[s.Key()]; dq != nil {
		capacity -= dq.queue.len()
	}
	d.capacity[s] = capacity
	return capacity
}

// moveLocked puts a job that is in no queue into the queue of to. It ignores the destination's share of the
// window, since the job already had a place. It reports whether a worker must be started.
func (w *Window) moveLocked(j *Job, to *site.Site) (start bool) {
	j.Plan = nil // the plan refers to the old destination
	dq := w.assignLocked(j, to)
	if dq.handToIdle(j) {
		return false
	}
	dq.queue.push(j)
	w.waiting++
	return w.acquireWorkerLocked(dq)
}
