package window

import (
	"slices"
	"time"

	"quorumta/mail"
)

// priorityQueue serves higher priorities first and is fair within a priority (RFC 6710). One job in every
// lowPriorityInterval comes from a lower priority, to prevent starvation.
type priorityQueue struct {
	// levels holds the non-empty ranks, highest priority first.
	levels []priorityLevel
	n      int
	// recoveredAt is when the destination last recovered.
	recoveredAt time.Time
	// streak counts consecutive jobs served while lower priorities waited. next rotates among the lower
	// priorities.
	streak, next int
}

type priorityLevel struct {
	priority mail.Priority
	ageQueue
}

// lowPriorityInterval is how often, in jobs served, a waiting lower priority gets a turn.
const lowPriorityInterval = 8

func (q *priorityQueue) len() int { return q.n }

// rankFor returns the rank for a priority, creating it if necessary.
func (q *priorityQueue) rankFor(p mail.Priority) *priorityLevel {
	i := slices.IndexFunc(q.levels, func(x priorityLevel) bool { return x.priority <= p })
	if i < 0 {
		i = len(q.levels)
	}
	if i == len(q.levels) || q.levels[i].priority != p {
		q.levels = slices.Insert(q.levels, i, priorityLevel{priority: p, ageQueue: ageQueue{recoveredAt: q.recoveredAt}})
	}
	return &q.levels[i]
}

// setRecoveryTime advances the destination's recovery time, which separates new mail from backlog.
func (q *priorityQueue) setRecoveryTime(back time.Time) {
	if back.After(q.recoveredAt) {
		q.recoveredAt = back
		for i := range q.levels {
			q.levels[i].setRecoveryTime(back)
		}
	}
}

// push adds j to the rank of its priority.
func (q *priorityQueue) push(j *Job) {
	q.rankFor(j.Priority).push(j)
	q.n++
}

// pushFront requeues a job that was popped but could not be run.
func (q *priorityQueue) pushFront(j *Job) {
	q.rankFor(j.Priority).pushFront(j)
	q.n++
}

// pop removes and returns the next job, or nil.
func (q *priorityQueue) pop() *Job {
	if q.n == 0 {
		return nil
	}
	i := 0
	if lower := len(q.levels) - 1; lower > 0 {
		if q.streak++; q.streak == lowPriorityInterval {
			q.streak = 0
			i = 1 + q.next%lower
			q.next++
		}
	}
	j := q.levels[i].pop()
	q.n--
	q.removeIfEmpty(i)
	return j
}

// evict removes and returns a job that should yield its place to incoming: one of lower priority, or a backlog
// job if incoming is newer. It returns nil if there is none.
func (q *priorityQueue) evict(incoming *Job) *Job {
	last := len(q.levels) - 1
	if last < 0 || q.levels[last].priority > incoming.Priority {
		return nil
	}
	var j *Job
	if q.levels[last].priority < incoming.Priority {
		j = q.levels[last].pop()
	} else {
		j = q.levels[last].evict(incoming)
	}
	if j != nil {
		q.n--
		q.removeIfEmpty(last)
	}
	return j
}

// removeIfEmpty deletes rank i if it has no jobs.
func (q *priorityQueue) removeIfEmpty(i int) {
	if q.levels[i].len() == 0 {
		q.levels = slices.Delete(q.levels, i, i+1)
	}
}

// takeOlderThan removes and returns up to n jobs that started waiting before t.
func (q *priorityQueue) takeOlderThan(t time.Time, n int) []*Job {
	var old []*Job
	for i := range q.levels {
		old = append(old, q.levels[i].takeOlderThan(t, n-len(old))...)
	}
	q.recount()
	return old
}

// filter removes the jobs for which keep returns false.
func (q *priorityQueue) filter(keep func(*Job) bool) {
	for i := range q.levels {
		q.levels[i].filter(keep)
	}
	q.recount()
}

// recount recomputes the number of jobs and deletes empty ranks.
func (q *priorityQueue) recount() {
	q.n = 0
	q.levels = slices.DeleteFunc(q.levels, func(x priorityLevel) bool {
		q.n += x.len()
		return x.len() == 0
	})
}
