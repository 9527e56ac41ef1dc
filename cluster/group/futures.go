package group

import (
	"sync"
	"sync/atomic"
	"time"
)

// futureTracker counts pending Raft futures. Raft completes them only while its main loop runs, so all must be
// awaited before Raft is shut down.
type futureTracker struct {
	mu      sync.Mutex // guards closing, and every Begin
	closing bool
	pending sync.WaitGroup
}

// Begin registers a future, which the caller must end with Done. It returns false after Close.
func (f *futureTracker) Begin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closing {
		return false
	}
	f.pending.Add(1)
	return true
}

// Done marks a future as complete.
func (f *futureTracker) Done() { f.pending.Done() }

// Close makes all later calls of Begin fail.
func (f *futureTracker) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closing = true
}

// Wait blocks until all futures are complete. Call it after Close.
func (f *futureTracker) Wait() { f.pending.Wait() }

// transferTracker tracks this node's leadership transfers and keeps proposals from overlapping them, because such a
// proposal would have an unknown outcome.
type transferTracker struct {
	inProgress atomic.Int32
	proposals  atomic.Int64 // pending proposals

	mu      sync.Mutex // guards ended
	endedAt time.Time
}

// Begin registers a transfer, and waits at most timeout for pending proposals to complete.
func (t *transferTracker) Begin(timeout time.Duration) {
	t.inProgress.Add(1)
	for start := time.Now(); t.proposals.Load() > 0 && time.Since(start) < timeout; {
		time.Sleep(time.Millisecond)
	}
}

// End records that a transfer has finished.
func (t *transferTracker) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endedAt = time.Now()
	t.inProgress.Add(-1)
}

// Cancel unregisters a transfer that Raft did not start.
func (t *transferTracker) Cancel() { t.inProgress.Add(-1) }

// IdleFor reports whether no transfer has been in progress during the last d.
func (t *transferTracker) IdleFor(d time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inProgress.Load() == 0 && time.Since(t.endedAt) > d
}

// BeginProposal registers a proposal, which the caller must end with EndProposal. It returns false if a transfer is in
// progress.
func (t *transferTracker) BeginProposal() bool {
	t.proposals.Add(1) // increment before checking, as Begin does
	if t.inProgress.Load() == 0 {
		return true
	}
	t.EndProposal()
	return false
}

// EndProposal marks a proposal as complete.
func (t *transferTracker) EndProposal() { t.proposals.Add(-1) }
