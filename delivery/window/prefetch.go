package window

// Prefetch takes a job to be claimed before a worker is free for it. It returns nil unless the lane has more
// waiting jobs than workers.
func (w *Window) Prefetch(l *Lane) *Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.queue.len() <= l.workers {
		return nil
	}
	w.waiting--
	l.queue.setRecoveryTime(l.Site.RecoveredAt())
	j := l.queue.pop()
	w.sweepIfDrainedLocked(l)
	return j
}

// Wake makes one worker that is blocked in Next return nil, so that it picks up a job claimed ahead.
func (w *Window) Wake(l *Lane) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if k := len(l.idle); k > 0 {
		l.idle[k-1] <- nil
		l.idle = l.idle[:k-1]
	}
}
