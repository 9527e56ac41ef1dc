package activequeue

// Prefetch takes a job to be claimed before a worker is free for it. It returns nil unless the queue has more
// waiting jobs than workers.
func (w *Queue) Prefetch(destQueue *DestinationQueue) *Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	if destQueue.queue.len() <= destQueue.workers {
		return nil
	}
	w.waiting--
	destQueue.queue.setRecoveryTime(destQueue.Site.RecoveredAt())
	j := destQueue.queue.pop()
	w.sweepIfDrainedLocked(destQueue)
	return j
}

// Wake makes one worker that is blocked in Next return nil, so that it picks up a job claimed ahead.
func (w *Queue) Wake(destQueue *DestinationQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if k := len(destQueue.idle); k > 0 {
		destQueue.idle[k-1] <- nil
		destQueue.idle = destQueue.idle[:k-1]
	}
}
