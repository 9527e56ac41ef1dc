package window

import "time"

// newMailAge is the age up to which a message counts as new when it starts waiting for its destination. Older mail
// was deferred, held, suspended or did not fit.
const newMailAge = 10 * time.Second

// IsNew reports whether a message accepted at the given time still counts as new mail.
func IsNew(accepted, now time.Time) bool { return now.Sub(accepted) < newMailAge }

// Unnoticed is how long a destination's recovery may go undetected.
const Unnoticed = 3 * time.Second

// ageQueue interleaves new mail with the backlog so that neither starves. The newest part of the backlog,
// which may have arrived after the destination recovered, is served ahead of the rest.
type ageQueue struct {
	fresh, latest, backlog fairQueue
	// recoveredAt is when the destination was seen to recover. Mail accepted earlier is backlog.
	recoveredAt time.Time
	// turn counts the calls of pop.
	turn uint
}

// backlogTurn gives the backlog one turn in eight while new mail is waiting. With one in two, new mail would
// be delayed whenever it needed more than half of the destination's capacity.
const backlogTurn = 8

// setRecoveryTime advances the destination's recovery time and reclassifies the queued jobs.
func (a *ageQueue) setRecoveryTime(back time.Time) {
	if !back.After(a.recoveredAt) {
		return
	}
	a.recoveredAt = back
	for _, from := range []*fairQueue{&a.latest, &a.fresh} {
		from.filter(func(j *Job) bool {
			to := a.queueFor(j)
			if to != from {
				to.push(j)
			}
			return to == from
		})
	}
}

// queueFor returns the subqueue for j, based on its age and the recovery time.
func (a *ageQueue) queueFor(j *Job) *fairQueue {
	switch {
	case !IsNew(j.Accepted, j.since) || a.recoveredAt.Sub(j.Accepted) > Unnoticed:
		return &a.backlog
	case j.Accepted.Before(a.recoveredAt):
		return &a.latest
	}
	return &a.fresh
}

func (a *ageQueue) len() int { return a.fresh.len() + a.latest.len() + a.backlog.len() }

func (a *ageQueue) push(j *Job) { a.queueFor(j).push(j) }

// pushFront requeues a job that was popped but could not be run.
func (a *ageQueue) pushFront(j *Job) { a.queueFor(j).pushFront(j) }

// pop removes and returns the next job, or nil.
func (a *ageQueue) pop() *Job {
	order := [...]*fairQueue{&a.fresh, &a.latest, &a.backlog}
	switch a.turn++; {
	case a.turn%backlogTurn == 0:
		order = [...]*fairQueue{&a.backlog, &a.latest, &a.fresh}
	case a.turn%2 == 0:
		order = [...]*fairQueue{&a.latest, &a.fresh, &a.backlog}
	}
	for _, from := range order {
		if j := from.pop(); j != nil {
			return j
		}
	}
	return nil
}

// evict removes and returns a backlog job to make space for the newer job incoming, or returns nil.
func (a *ageQueue) evict(incoming *Job) *Job {
	to := a.queueFor(incoming)
	switch {
	case to == &a.backlog:
		return nil
	case to == &a.fresh && a.backlog.len() == 0:
		return a.latest.popLast()
	}
	return a.backlog.popLast()
}

// takeOlderThan removes and returns up to n jobs that started waiting before t.
func (a *ageQueue) takeOlderThan(t time.Time, n int) []*Job {
	old := a.backlog.takeOlderThan(t, n)
	old = append(old, a.latest.takeOlderThan(t, n-len(old))...)
	return append(old, a.fresh.takeOlderThan(t, n-len(old))...)
}

// filter removes the jobs for which keep returns false.
func (a *ageQueue) filter(keep func(*Job) bool) {
	a.fresh.filter(keep)
	a.latest.filter(keep)
	a.backlog.filter(keep)
}
