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
func (w *Window) acquireDelegatorLocked(dq *DestinationQueue) bool {
	limit := w.limits.maxWorkers()
	if dq.public {
		limit = max(1, limit/2)
	}
	if w.closed || w.delegators >= limit || !dq.Site.AcquireSlot() {
		return false
	}
	w.delegators++
	dq.workers++
	return true
}

// Backlogged returns the queues that have waiting jobs and connect to their destinations themselves.
func (w *Window) Backlogged() (destQueues []*DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dq := range w.destQueues {
		if !dq.delegates && dq.queue.len() > 0 {
			destQueues = append(destQueues, dq)
		}
	}
	return destQueues
}

// TakeWaiting removes and returns the queue's waiting jobs that match. The caller must call Done for each. matches is
// called with the window's lock held.
func (w *Window) TakeWaiting(dq *DestinationQueue, matches func(*Job) bool) (taken []*Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	dq.queue.filter(func(j *Job) bool {
		if !matches(j) {
			return true
		}
		taken = append(taken, j)
		return false
	})
	w.waiting -= len(taken)
	slices.SortStableFunc(taken, func(a, b *Job) int { return a.since.Compare(b.since) })
	return taken
}
