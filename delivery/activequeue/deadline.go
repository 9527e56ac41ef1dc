package activequeue

import (
	"maps"
	"slices"
	"time"
)

// trackDeadlineLocked registers a job's deadline, even one that passed while a worker had the job.
func (w *Queue) trackDeadlineLocked(j *Job) {
	if !j.Deadline.IsZero() {
		w.deadlines[j.Key] = j.Deadline
	}
}

// takeOverdueLocked returns the messages whose deadline has passed and removes their waiting jobs, so that
// they are routed again.
func (w *Queue) takeOverdueLocked(now time.Time) []Key {
	overdue := map[Key]bool{}
	maps.DeleteFunc(w.deadlines, func(k Key, at time.Time) bool {
		if !at.After(now) {
			overdue[k] = true
		}
		return overdue[k]
	})
	if len(overdue) > 0 {
		w.withdrawLocked(overdue)
	}
	return slices.Collect(maps.Keys(overdue))
}

// withdrawLocked removes the waiting jobs of the given messages. It visits each queue only once, because all
// messages of a mailing reach their deadline together.
func (w *Queue) withdrawLocked(overdue map[Key]bool) {
	for _, destQueue := range w.destQueues {
		destQueue.queue.filter(func(j *Job) bool {
			if overdue[j.Key] {
				w.waiting--
				w.doneLocked(j)
			}
			return !overdue[j.Key]
		})
	}
}

// takeYieldingLocked removes the waiting jobs that another source address should send, and returns their
// messages.
func (w *Queue) takeYieldingLocked() (keys []Key) {
	for _, destQueue := range w.destQueues {
		if destQueue.queue.len() == 0 || !destQueue.Site.NeedsFallback() {
			continue
		}
		destQueue.queue.filter(func(j *Job) bool {
			keys = append(keys, j.Key)
			w.waiting--
			w.doneLocked(j)
			return false
		})
	}
	return keys
}
