package activequeue

import (
	"time"

	"quorumta/mail"
)

// applications is a ring of applications with their jobs.
type applications = ring[mail.Application, ageQueue]

// applicationQueue serves applications round-robin. Those that have only backlog together get at most every
// second turn while another has new mail. After an outage, new mail would otherwise wait for a turn of each of
// thousands of clients.
type applicationQueue struct {
	// An application is in current while it has new mail, and otherwise in backlogged.
	current, backlogged applications
	// currentTurns counts the turns that current has had since backlogged last had one.
	currentTurns int
	// recoveredAt is when the destination last recovered.
	recoveredAt time.Time
}

func (q *applicationQueue) len() int { return q.current.jobs + q.backlogged.jobs }

func (q *applicationQueue) rings() [2]*applications {
	return [2]*applications{&q.current, &q.backlogged}
}

// find returns an application and its ring. The member is nil if the application has no jobs.
func (q *applicationQueue) find(a mail.Application) (*applications, *member[mail.Application, ageQueue]) {
	if m := q.backlogged.find(a); m != nil {
		return &q.backlogged, m
	}
	return &q.current, q.current.find(a)
}

// join is like find, but adds the application if necessary. The caller must then call update.
func (q *applicationQueue) join(a mail.Application) (*applications, *member[mail.Application, ageQueue]) {
	r, m := q.find(a)
	if m == nil {
		m = r.join(a)
		m.queue.recoveredAt = q.recoveredAt
	}
	return r, m
}

// update must follow every change to the jobs of m, a member of r. It moves m to the other ring if necessary.
func (q *applicationQueue) update(r *applications, m *member[mail.Application, ageQueue]) {
	n := m.queue.len()
	to := &q.current
	if n == m.queue.backlog.len() {
		to = &q.backlogged
	}
	if n == 0 || to == r {
		r.resize(m, n)
		return
	}
	r.resize(m, 0)
	moved := to.join(m.key)
	moved.queue = m.queue
	to.resize(moved, n)
}

// setRecoveryTime advances the destination's recovery time and reclassifies the queued jobs.
func (q *applicationQueue) setRecoveryTime(recoveredAt time.Time) {
	q.recoveredAt = recoveredAt
	for _, r := range q.rings() {
		for m := range r.all() {
			m.queue.setRecoveryTime(recoveredAt)
			q.update(r, m)
		}
	}
}

func (q *applicationQueue) push(j *Job) {
	r, m := q.join(j.Application)
	m.queue.push(j)
	q.update(r, m)
}

// pushFront requeues a job that was popped but could not be run, and returns its turn to it.
func (q *applicationQueue) pushFront(j *Job) {
	r, m := q.join(j.Application)
	m.queue.pushFront(j)
	q.update(r, m)
	r, m = q.find(j.Application)
	r.giveTurn(m)
	if r == &q.backlogged {
		q.currentTurns = q.turnsOfCurrent()
	} else {
		q.currentTurns = min(max(q.currentTurns-1, 0), q.turnsOfCurrent()-1)
	}
}

// turnsOfCurrent returns how many turns current gets for each turn of backlogged.
func (q *applicationQueue) turnsOfCurrent() int {
	return max(1, q.current.memberCount()/max(1, q.backlogged.memberCount()))
}

// pop removes and returns the next job. The queue must not be empty.
func (q *applicationQueue) pop() *Job {
	r := &q.current
	if q.backlogged.jobs != 0 {
		if q.current.jobs == 0 || q.currentTurns >= q.turnsOfCurrent() {
			r = &q.backlogged
			q.currentTurns = 0
		} else {
			q.currentTurns++
		}
	}
	m := r.takeTurn()
	j := m.queue.pop()
	q.update(r, m)
	return j
}

// longest returns the application with the most jobs, and its ring. The queue must not be empty.
func (q *applicationQueue) longest() (*applications, *member[mail.Application, ageQueue]) {
	if q.current.jobs == 0 || (q.backlogged.jobs > 0 && q.backlogged.longest().size >= q.current.longest().size) {
		return &q.backlogged, q.backlogged.longest()
	}
	return &q.current, q.current.longest()
}

// shed removes and returns a job of the application with the most jobs. The queue must not be empty.
func (q *applicationQueue) shed() *Job {
	r, m := q.longest()
	j := m.queue.shed()
	q.update(r, m)
	return j
}

// evict removes and returns a job that should yield its place to incoming, or returns nil.
func (q *applicationQueue) evict(incoming *Job) *Job {
	r, own := q.find(incoming.Application)
	size := r.sizeOf(incoming.Application)
	if q.current.hasLongerThan(size) || q.backlogged.hasLongerThan(size) {
		return q.shed()
	}
	if own == nil {
		return nil
	}
	j := own.queue.evict(incoming)
	q.update(r, own)
	return j
}

// filter removes the jobs for which keep returns false.
func (q *applicationQueue) filter(keep func(*Job) bool) {
	for _, r := range [...]*applications{&q.backlogged, &q.current} { // an application can only move to backlogged
		for m := range r.all() {
			m.queue.filter(keep)
			q.update(r, m)
		}
	}
}
