package window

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
func (w *Window) acquireDelegatorLocked(l *Lane) bool {
	limit := w.limits.maxWorkers()
	if l.public {
		limit = max(1, limit/2)
	}
	if w.closed || w.delegators >= limit || !l.Site.AcquireSlot() {
		return false
	}
	w.delegators++
	l.workers++
	return true
}

// Backlogged returns the lanes that have waiting jobs and connect to their destinations themselves.
func (w *Window) Backlogged() (lanes []*Lane) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.lanes {
		if !l.delegates && l.queue.len() > 0 {
			lanes = append(lanes, l)
		}
	}
	return lanes
}

// TakeWaiting removes and returns the lane's waiting jobs that match. The caller must call Done for each. matches is
// called with the window's lock held.
func (w *Window) TakeWaiting(l *Lane, matches func(*Job) bool) (taken []*Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.queue.filter(func(j *Job) bool {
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
