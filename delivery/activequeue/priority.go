package activequeue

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
	applicationQueue
}

// lowPriorityInterval is how often, in jobs served, a waiting lower priority gets a turn.
const lowPriorityInterval = 8

// reserveDivisor reserves a sixteenth of a full queue for mail that is served last, such as that of a lower
// priority. Without a place in the queue, it could not use its turns.
const reserveDivisor = 16

func (q *priorityQueue) len() int { return q.n }

// find returns the rank for a priority, or nil.
func (q *priorityQueue) find(p mail.Priority) *priorityLevel {
	if i := slices.IndexFunc(q.levels, func(x priorityLevel) bool { return x.priority == p }); i >= 0 {
		return &q.levels[i]
	}
	return nil
}

// levelFor returns the level for a priority, creating it if necessary.
func (q *priorityQueue) levelFor(p mail.Priority) *priorityLevel {
	// The levels are sorted by descending priority.
	i := slices.IndexFunc(q.levels, func(x priorityLevel) bool { return x.priority <= p })
	if i < 0 {
		i = len(q.levels)
	}
	if i == len(q.levels) || q.levels[i].priority != p {
		q.levels = slices.Insert(q.levels, i, priorityLevel{priority: p, recoveredAt: q.recoveredAt})
	}
	return &q.levels[i]
}

// setRecoveryTime advances the destination's recovery time, which separates new mail from backlog.
func (q *priorityQueue) setRecoveryTime(recoveredAt time.Time) {
	if recoveredAt.After(q.recoveredAt) {
		q.recoveredAt = recoveredAt
		for i := range q.levels {
			q.levels[i].setRecoveryTime(recoveredAt)
		}
	}
}

// push adds j to the rank of its priority.
func (q *priorityQueue) push(j *Job) {
	q.levelFor(j.Priority).push(j)
	q.n++
}

// pushFront requeues a job that was popped but could not be run, and returns its turn to it. Under a rate
// limit, every second job may come back, and could always be of the same application.
func (q *priorityQueue) pushFront(j *Job) {
	q.levelFor(j.Priority).pushFront(j)
	q.n++
	if j.Priority == q.levels[0].priority {
		q.streak = max(q.streak-1, 0)
	} else if j.lowTurn {
		q.streak = lowPriorityInterval - 1
		q.next = max(q.next-1, 0)
	}
}

// pop removes and returns the next job, or nil.
func (q *priorityQueue) pop() *Job {
	if q.n == 0 {
		return nil
	}
	i := 0
	if lower := len(q.levels) - 1; lower > 0 {
		q.streak++
		if q.streak == lowPriorityInterval {
			q.streak = 0
			i = 1 + q.next%lower
			q.next++
		}
	}
	j := q.levels[i].pop()
	j.lowTurn = i > 0
	q.n--
	q.removeIfEmpty(i)
	return j
}

// evict removes and returns a job that should yield its place to incoming: one of lower priority, or of an
// application or sender that has more jobs. It returns nil if there is none.
func (q *priorityQueue) evict(incoming *Job) *Job {
	// Each priority keeps this share of all jobs, so that low priorities are not starved.
	reserve := q.n / reserveDivisor
	for i := len(q.levels) - 1; i >= 0 && q.levels[i].priority < incoming.Priority; i-- {
		if q.levels[i].len() > reserve {
			return q.shedFrom(i)
		}
	}
	own := q.find(incoming.Priority)
	if (own == nil && reserve > 0) || (own != nil && own.len() < reserve) {
		return q.shed()
	}
	if own == nil {
		return nil
	}
	j := own.evict(incoming)
	q.recount()
	return j
}

// shed removes and returns a job of the rank with the most jobs. The queue must not be empty.
func (q *priorityQueue) shed() *Job {
	longest := 0
	for i := range q.levels {
		if q.levels[i].len() >= q.levels[longest].len() {
			longest = i
		}
	}
	return q.shedFrom(longest)
}

// shedFrom removes and returns a job of the application with the most jobs in rank i.
func (q *priorityQueue) shedFrom(i int) *Job {
	j := q.levels[i].shed()
	q.n--
	q.removeIfEmpty(i)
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
	q.filter(func(j *Job) bool {
		if len(old) == n || !j.waitingSince.Before(t) {
			return true
		}
		old = append(old, j)
		return false
	})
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
