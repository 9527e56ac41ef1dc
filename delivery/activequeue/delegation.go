package activequeue

import (
	"context"
	"slices"
)

// Ticket is the failure for which other nodes carry out a job. Workers expect a *delegation.Ticket.
type Ticket interface {
	// String describes the failure.
	String() string
	// IsPublic reports whether a third party may be at fault.
	IsPublic() bool
}

// Session is another node's request to carry out a job. Workers expect a *delegation.Session.
type Session interface {
	// Context returns a context that is canceled when the request ends.
	Context() context.Context
}

// acquireDelegatorLocked takes a slot for a worker that passes jobs to other nodes. These slots are counted apart
// from connections: two nodes that wait for each other must still be able to connect. Third parties, thousands of
// which may be unresponsive, get half of them.
func (w *Queue) acquireDelegatorLocked(destQueue *DestinationQueue) bool {
	limit := w.limits.maxWorkers()
	if destQueue.public {
		limit = max(1, limit/2)
	}
	if w.closed || w.delegators >= limit || !destQueue.Site.AcquireSlot() {
		return false
	}
	w.delegators++
	destQueue.workers++
	return true
}

// Backlogged returns the queues that have waiting jobs and connect to their destinations themselves.
func (w *Queue) Backlogged() (destQueues []*DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, destQueue := range w.destQueues {
		if !destQueue.delegates && destQueue.queue.len() > 0 {
			destQueues = append(destQueues, destQueue)
		}
	}
	return destQueues
}

// TakeWaiting removes and returns the queue's waiting jobs that match. The caller must call Done for each. matches is
// called with the window's lock held.
func (w *Queue) TakeWaiting(destQueue *DestinationQueue, matches func(*Job) bool) (taken []*Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	destQueue.queue.filter(func(j *Job) bool {
		if !matches(j) {
			return true
		}
		taken = append(taken, j)
		return false
	})
	w.waiting -= len(taken)
	slices.SortStableFunc(taken, func(a, b *Job) int { return a.waitingSince.Compare(b.waitingSince) })
	return taken
}
