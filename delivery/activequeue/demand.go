package activequeue

import (
	"slices"

	"quorumta/queue/permits"
)

const (
	// maxShortQueueJobs is the most jobs that an application or sender can have waiting without counting as a backlog.
	maxShortQueueJobs = 16
	// maxInspectedMembers limits the members of a ring that are examined, so that a demand takes constant time.
	maxInspectedMembers = permits.MaxBacklogs
)

// publishDemand tells the queue's destination whether jobs are waiting and, if others share its limits, which.
func (destQueue *DestinationQueue) publishDemand() {
	if destQueue.Site.SharesLimits() {
		destQueue.Site.SetDemand(destQueue.queue.demand())
	} else {
		destQueue.Site.SetDemand(permits.Demand{Waiting: destQueue.queue.len() > 0})
	}
}

// demand summarizes the waiting jobs.
func (q *priorityQueue) demand() permits.Demand {
	if q.n == 0 {
		return permits.Demand{}
	}
	d := permits.Demand{Waiting: true, Priority: q.levels[0].priority, Brief: q.levels[0].hasShortQueue()}
	if q.n <= maxShortQueueJobs {
		d.SmallJobCount = q.n
	}
	for i := range q.levels {
		if n := q.levels[i].listBacklogs(d.Backlogs[:]); n > 0 {
			d.BacklogPriority = q.levels[i].priority
			slices.Sort(d.Backlogs[:n]) // the order of turns must not look like a change
			break
		}
	}
	return d
}

// listBacklogs fills ids with the IDs of the applications that have a backlog, and returns their number.
func (q *applicationQueue) listBacklogs(ids []uint32) (n int) {
	for _, r := range q.rings() {
		for _, m := range r.bySize[:min(r.memberCount(), maxInspectedMembers)] {
			if m.size > maxShortQueueJobs && n < len(ids) {
				ids[n] = permits.ApplicationID(m.key)
				n++
			}
		}
	}
	return n
}

// hasShortQueue reports whether an application or sender has only a few jobs.
func (q *applicationQueue) hasShortQueue() bool {
	for _, r := range q.rings() {
		if anyMember(r, func(a *ageQueue) bool {
			return a.fresh.hasShortQueue() || a.latest.hasShortQueue() || a.backlog.hasShortQueue()
		}) {
			return true
		}
	}
	return false
}

// hasShortQueue reports whether a family or flow has only a few jobs. The many flows of a VERP mailing do not count.
func (f *fairQueue) hasShortQueue() bool {
	return anyMember(&f.families, func(group *flows) bool {
		return group.jobs <= maxShortQueueJobs ||
			(group.memberCount() <= maxInspectedMembers && anyMember(group, func(jobs *[]*Job) bool { return len(*jobs) <= maxShortQueueJobs }))
	})
}

// anyMember reports whether match returns true for one of the subqueues whose turns are next.
func anyMember[K comparable, Q any](r *ring[K, Q], match func(*Q) bool) bool {
	m := r.front
	for range min(r.memberCount(), maxInspectedMembers) {
		if match(&m.queue) {
			return true
		}
		m = m.next
	}
	return false
}
