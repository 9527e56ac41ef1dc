package window

import "time"

// newFor is how old a message may be and count as new when it begins to wait for its site. What
// is older was put off, held, suspended or without room.
const newFor = 10 * time.Second

// IsNew reports whether a message that was accepted then is new mail now.
func IsNew(accepted, now time.Time) bool { return now.Sub(accepted) < newFor }

// Unnoticed is how long a site may have been back before somebody finds that out.
const Unnoticed = 3 * time.Second

// aged is a queue in which new mail takes turns with a backlog: neither has to wait for all of
// the other. The backlog begins with its latest mail, which may have come after the site's return.
type aged struct {
	fresh, latest, waited fair
	// back is when the site was found to be back: what was accepted before has waited.
	back time.Time
	// turn counts the jobs that were taken.
	turn uint
}

// backlogTurn says that one turn in eight goes to the backlog while new mail waits. With one in two, new
// mail would have half of a site at most, and would wait when more than that comes.
const backlogTurn = 8

// age notes since when the site has been well.
func (a *aged) age(back time.Time) {
	if !back.After(a.back) {
		return
	}
	a.back = back
	for _, from := range []*fair{&a.latest, &a.fresh} {
		from.filter(func(j *Job) bool {
			to := a.of(j)
			if to != from {
				to.push(j)
			}
			return to == from
		})
	}
}

func (a *aged) of(j *Job) *fair {
	switch {
	case !IsNew(j.Accepted, j.since) || a.back.Sub(j.Accepted) > Unnoticed:
		return &a.waited
	case j.Accepted.Before(a.back):
		return &a.latest
	}
	return &a.fresh
}

func (a *aged) len() int { return a.fresh.len() + a.latest.len() + a.waited.len() }

func (a *aged) push(j *Job) { a.of(j).push(j) }

// pushFront puts back what was popped and could not be done.
func (a *aged) pushFront(j *Job) { a.of(j).pushFront(j) }

// pop takes the next job; nil if there is none.
func (a *aged) pop() *Job {
	order := [...]*fair{&a.fresh, &a.latest, &a.waited}
	switch a.turn++; {
	case a.turn%backlogTurn == 0:
		order = [...]*fair{&a.waited, &a.latest, &a.fresh}
	case a.turn%2 == 0:
		order = [...]*fair{&a.latest, &a.fresh, &a.waited}
	}
	for _, from := range order {
		if j := from.pop(); j != nil {
			return j
		}
	}
	return nil
}

// evict takes a job that has waited, to make room for a newer one; nil if there is none.
func (a *aged) evict(forOne *Job) *Job {
	to := a.of(forOne)
	switch {
	case to == &a.waited:
		return nil
	case to == &a.fresh && a.waited.len() == 0:
		return a.latest.popLast()
	}
	return a.waited.popLast()
}

// waitingSince takes at most n jobs that have waited since before t.
func (a *aged) waitingSince(t time.Time, n int) []*Job {
	old := a.waited.waitingSince(t, n)
	old = append(old, a.latest.waitingSince(t, n-len(old))...)
	return append(old, a.fresh.waitingSince(t, n-len(old))...)
}

// filter keeps the jobs for which keep says so.
func (a *aged) filter(keep func(*Job) bool) {
	a.fresh.filter(keep)
	a.latest.filter(keep)
	a.waited.filter(keep)
}
