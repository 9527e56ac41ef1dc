package activequeue

// Withdraw removes the given jobs from their queues, and has their messages routed again. It ignores those that a
// worker has taken.
func (w *Window) Withdraw(jobs map[*Job]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queues := map[*DestinationQueue]bool{}
	for j := range jobs {
		queues[j.Lane] = true
	}
	for dq := range queues {
		dq.queue.filter(func(j *Job) bool {
			if jobs[j] {
				w.waiting--
				w.doneLocked(j)
				w.timers = append(w.timers, reminder{w.now(), j.Key})
			}
			return !jobs[j]
		})
		dq.publishDemand()
	}
}
