package activequeue

import (
	"maps"
	"slices"
	"time"
)

// trackDeadlineLocked registers a job's deadline, even one that passed while a worker had the job.
func (w *Window) trackDeadlineLocked(j *Job) {
	if !j.Deadline.IsZero() {
		w.deadlines[j.Key] = j.Deadline
	}
}

// takeOverdueLocked returns the messages whose deadline has passed and removes their waiting jobs, so that
// they are routed again.
func (w *Window) takeOverdueLocked(now time.Time) []Key {
	late := map[Key]bool{}
	maps.DeleteFunc(w.deadlines, func(k Key, at time.Time) bool {
		if !at.After(now) {
			late[k] = true
		}
		return late[k]
	})
	if len(late) > 0 {
		w.withdrawLocked(late)
	}
	return slices.Collect(maps.Keys(late))
}

// withdrawLocked removes the waiting jobs of the given messages. It visits each queue only once, because all
// messages of a mailing reach their deadline together.
func (w *Window) withdrawLocked(late map[Key]bool) {
	for _, dq := range w.destQueues {
		dq.queue.filter(func(j *Job) bool {
			if late[j.Key] {
				w.waiting--
				w.doneLocked(j)
			}
			return !late[j.Key]
		})
	}
}

// takeYieldingLocked removes the waiting jobs that another source address should send, and returns their
// messages.
func (w *Window) takeYieldingLocked() (keys []Key) {
	for _, dq := range w.destQueues {
		if dq.queue.len() == 0 || !dq.Site.NeedsFallback() {
			continue
		}
		dq.queue.filter(func(j *Job) bool {
			keys = append(keys, j.Key)
			w.waiting--
			w.doneLocked(j)
			return false
		})
	}
	return keys
}
