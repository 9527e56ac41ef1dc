package activequeue

// Prefetch takes a job to be claimed before a worker is free for it. It returns nil unless the queue has more
// waiting jobs than workers.
func (w *Window) Prefetch(dq *DestinationQueue) *Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	if dq.queue.len() <= dq.workers {
		return nil
	}
	w.waiting--
	dq.queue.setRecoveryTime(dq.Site.RecoveredAt())
	j := dq.queue.pop()
	w.sweepIfDrainedLocked(dq)
	return j
}

// Wake makes one worker that is blocked in Next return nil, so that it picks up a job claimed ahead.
func (w *Window) Wake(dq *DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if k := len(dq.idle); k > 0 {
		dq.idle[k-1] <- nil
		dq.idle = dq.idle[:k-1]
	}
}
