package window

import "time"

// newFor is the age up to which a message counts as new when it starts waiting for its destination. Older mail
// was deferred, held, suspended or did not fit.
const newFor = 10 * time.Second

// IsNew reports whether a message accepted at the given time still counts as new mail.
func IsNew(accepted, now time.Time) bool { return now.Sub(accepted) < newFor }

// Unnoticed is how long a destination's recovery may go undetected.
const Unnoticed = 3 * time.Second

// ageQueue interleaves new mail with the backlog so that neither starves. The newest part of the backlog,
// which may have arrived after the destination recovered, is served ahead of the rest.
type ageQueue struct {
	fresh, latest, waited fairQueue
	// back is when the destination was seen to recover. Mail accepted earlier is backlog.
	back time.Time
	// turn counts the calls of pop.
	turn uint
}

// backlogTurn gives the backlog one turn in eight while new mail is waiting. With one in two, new mail would
// be delayed whenever it needed more than half of the destination's capacity.
const backlogTurn = 8

// setRecoveryTime advances the destination's recovery time and reclassifies the queued jobs.
func (a *ageQueue) setRecoveryTime(back time.Time) {
	if !back.After(a.back) {
		return
	}
	a.back = back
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
	case !IsNew(j.Accepted, j.since) || a.back.Sub(j.Accepted) > Unnoticed:
		return &a.waited
	case j.Accepted.Before(a.back):
		return &a.latest
	}
	return &a.fresh
}

func (a *ageQueue) len() int { return a.fresh.len() + a.latest.len() + a.waited.len() }

func (a *ageQueue) push(j *Job) { a.queueFor(j).push(j) }

// pushFront requeues a job that was popped but could not be run.
func (a *ageQueue) pushFront(j *Job) { a.queueFor(j).pushFront(j) }

// pop removes and returns the next job, or nil.
func (a *ageQueue) pop() *Job {
	order := [...]*fairQueue{&a.fresh, &a.latest, &a.waited}
	switch a.turn++; {
	case a.turn%backlogTurn == 0:
		order = [...]*fairQueue{&a.waited, &a.latest, &a.fresh}
	case a.turn%2 == 0:
		order = [...]*fairQueue{&a.latest, &a.fresh, &a.waited}
	}
	for _, from := range order {
		if j := from.pop(); j != nil {
			return j
		}
	}
	return nil
}

// evict removes and returns a backlog job to make space for the newer job forOne, or returns nil.
func (a *ageQueue) evict(forOne *Job) *Job {
	to := a.queueFor(forOne)
	switch {
	case to == &a.waited:
		return nil
	case to == &a.fresh && a.waited.len() == 0:
		return a.latest.popLast()
	}
	return a.waited.popLast()
}

// takeOlderThan removes and returns up to n jobs that started waiting before t.
func (a *ageQueue) takeOlderThan(t time.Time, n int) []*Job {
	old := a.waited.takeOlderThan(t, n)
	old = append(old, a.latest.takeOlderThan(t, n-len(old))...)
	return append(old, a.fresh.takeOlderThan(t, n-len(old))...)
}

// filter removes the jobs for which keep returns false.
func (a *ageQueue) filter(keep func(*Job) bool) {
	a.fresh.filter(keep)
	a.latest.filter(keep)
	a.waited.filter(keep)
}
