package activequeue

import "time"

// newMailAge is the age up to which a message counts as new when it starts waiting for its destination. Older mail
// was deferred, held, suspended or did not fit.
const newMailAge = 10 * time.Second

// IsNew reports whether a message accepted at the given time still counts as new mail.
func IsNew(accepted, now time.Time) bool { return now.Sub(accepted) < newMailAge }

// RecoveryDetectionDelay is how long a destination's recovery may go undetected.
const RecoveryDetectionDelay = 3 * time.Second

// ageQueue interleaves an application's new mail with its backlog so that neither starves. The newest part of the
// backlog, which may have arrived after the destination recovered, is served ahead of the rest.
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
func (a *ageQueue) setRecoveryTime(recoveredAt time.Time) {
	if !recoveredAt.After(a.recoveredAt) {
		return
	}
	a.recoveredAt = recoveredAt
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
	case !IsNew(j.AcceptedAt, j.waitingSince) || a.recoveredAt.Sub(j.AcceptedAt) > RecoveryDetectionDelay:
		return &a.backlog
	case j.AcceptedAt.Before(a.recoveredAt):
		return &a.latest
	}
	return &a.fresh
}

func (a *ageQueue) len() int { return a.fresh.len() + a.latest.len() + a.backlog.len() }

func (a *ageQueue) push(j *Job) { a.queueFor(j).push(j) }

// pushFront requeues a job that was popped but could not be run, and returns its turn to it.
func (a *ageQueue) pushFront(j *Job) {
	a.queueFor(j).pushFront(j)
	a.turn--
}

// pop removes and returns the next job, or nil.
func (a *ageQueue) pop() *Job {
	order := [...]*fairQueue{&a.fresh, &a.latest, &a.backlog}
	a.turn++
	switch {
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

// evict removes and returns a job that should yield its place to incoming, or returns nil. Older mail yields to
// newer mail, except for a reserve that lets it use its turns.
func (a *ageQueue) evict(incoming *Job) *Job {
	incomingQueue := a.queueFor(incoming)
	// An age class is not shrunk below this share of all jobs.
	reserve := a.len() / reserveDivisor
	switch {
	case incomingQueue != &a.backlog && a.backlog.len() > reserve:
		return a.backlog.shed()
	case incomingQueue == &a.fresh && a.latest.len() > reserve:
		return a.latest.shed()
	case incomingQueue.len() < reserve:
		return a.shed()
	}
	return incomingQueue.evict(incoming)
}

// shed removes and returns a job of the longest subqueue, or nil.
func (a *ageQueue) shed() *Job {
	from := &a.backlog
	for _, other := range [...]*fairQueue{&a.latest, &a.fresh} {
		if other.len() > from.len() {
			from = other
		}
	}
	return from.shed()
}

// filter removes the jobs for which keep returns false.
func (a *ageQueue) filter(keep func(*Job) bool) {
	a.backlog.filter(keep)
	a.latest.filter(keep)
	a.fresh.filter(keep)
}
