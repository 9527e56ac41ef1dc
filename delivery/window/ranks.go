package window

import (
	"slices"
	"time"

	"quorumta/mail"
)

// priorityQueue serves higher priorities first and is fair within a priority (RFC 6710). One job in every
// lowPriorityInterval comes from a lower priority, to prevent starvation.
type priorityQueue struct {
	// list holds the non-empty ranks, highest priority first.
	list []rank
	n    int
	// back is when the destination last recovered.
	back time.Time
	// row counts consecutive jobs served while lower priorities waited. next rotates among the lower
	// priorities.
	row, next int
}

type rank struct {
	priority mail.Priority
	ageQueue
}

// lowPriorityInterval is how often, in jobs served, a waiting lower priority gets a turn.
const lowPriorityInterval = 8

func (r *priorityQueue) len() int { return r.n }

// rankFor returns the rank for a priority, creating it if necessary.
func (r *priorityQueue) rankFor(p mail.Priority) *rank {
	i := slices.IndexFunc(r.list, func(x rank) bool { return x.priority <= p })
	if i < 0 {
		i = len(r.list)
	}
	if i == len(r.list) || r.list[i].priority != p {
		r.list = slices.Insert(r.list, i, rank{priority: p, ageQueue: ageQueue{back: r.back}})
	}
	return &r.list[i]
}

// setRecoveryTime advances the destination's recovery time, which separates new mail from backlog.
func (r *priorityQueue) setRecoveryTime(back time.Time) {
	if back.After(r.back) {
		r.back = back
		for i := range r.list {
			r.list[i].setRecoveryTime(back)
		}
	}
}

// push adds j to the rank of its priority.
func (r *priorityQueue) push(j *Job) {
	r.rankFor(j.Priority).push(j)
	r.n++
}

// pushFront requeues a job that was popped but could not be run.
func (r *priorityQueue) pushFront(j *Job) {
	r.rankFor(j.Priority).pushFront(j)
	r.n++
}

// pop removes and returns the next job, or nil.
func (r *priorityQueue) pop() *Job {
	if r.n == 0 {
		return nil
	}
	i := 0
	if lower := len(r.list) - 1; lower > 0 {
		if r.row++; r.row == lowPriorityInterval {
			r.row = 0
			i = 1 + r.next%lower
			r.next++
		}
	}
	j := r.list[i].pop()
	r.n--
	r.removeIfEmpty(i)
	return j
}

// evict removes and returns a job that should yield its place to forOne: one of lower priority, or a backlog
// job if forOne is newer. It returns nil if there is none.
func (r *priorityQueue) evict(forOne *Job) *Job {
	last := len(r.list) - 1
	if last < 0 || r.list[last].priority > forOne.Priority {
		return nil
	}
	var j *Job
	if r.list[last].priority < forOne.Priority {
		j = r.list[last].pop()
	} else {
		j = r.list[last].evict(forOne)
	}
	if j != nil {
		r.n--
		r.removeIfEmpty(last)
	}
	return j
}

// removeIfEmpty deletes rank i if it has no jobs.
func (r *priorityQueue) removeIfEmpty(i int) {
	if r.list[i].len() == 0 {
		r.list = slices.Delete(r.list, i, i+1)
	}
}

// takeOlderThan removes and returns up to n jobs that started waiting before t.
func (r *priorityQueue) takeOlderThan(t time.Time, n int) []*Job {
	var old []*Job
	for i := range r.list {
		old = append(old, r.list[i].takeOlderThan(t, n-len(old))...)
	}
	r.recount()
	return old
}

// filter removes the jobs for which keep returns false.
func (r *priorityQueue) filter(keep func(*Job) bool) {
	for i := range r.list {
		r.list[i].filter(keep)
	}
	r.recount()
}

// recount recomputes the number of jobs and deletes empty ranks.
func (r *priorityQueue) recount() {
	r.n = 0
	r.list = slices.DeleteFunc(r.list, func(x rank) bool {
		r.n += x.len()
		return x.len() == 0
	})
}
