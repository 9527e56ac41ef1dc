package activequeue

// Withdraw removes the given jobs from their queues, and has their messages routed again. It ignores those that a
// worker has taken.
func (w *Queue) Withdraw(jobs map[*Job]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queues := map[*DestinationQueue]bool{}
	for j := range jobs {
		queues[j.Queue] = true
	}
	for destQueue := range queues {
		destQueue.queue.filter(func(j *Job) bool {
			if jobs[j] {
				w.waiting--
				w.doneLocked(j)
				w.reminders = append(w.reminders, reminder{w.now(), j.Key})
			}
			return !jobs[j]
		})
		destQueue.publishDemand()
	}
}
