package activequeue

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

// maxGaps limits the gaps of one queue. Other dropped jobs wait for a sweep.
const maxGaps = 256

// Gap is a range of a shard's due index with jobs of one application and sender that did not fit into their queue.
// Reading it refills their part of the queue, which would otherwise stay empty until a sweep has passed the
// backlogs of all others.
type Gap struct {
	// The range starts after the row After, and ends with the rows that are due at Until.
	After state.DueRow
	Until time.Time

	destQueue *DestinationQueue
	key       gapKey
}

// gapKey identifies the jobs that share a Gap.
type gapKey struct {
	priority    mail.Priority
	application mail.Application
	family      family
}

// Leadership returns the leadership in whose index the gap lies.
func (g Gap) Leadership() Leadership { return g.key.family.leadership }

// makeSpaceLocked drops a waiting job to make space for j, because its queue or the window is full. If no job
// should yield its place, it drops j and returns false.
func (w *Window) makeSpaceLocked(j *Job) bool {
	from := j.Lane
	var less *Job
	if w.longest != nil && w.longest.queue.len() > 2*(from.queue.len()+1) { // other queues have filled the window
		from = w.longest
		less = w.longest.queue.shed()
	} else {
		less = from.queue.evict(j)
	}
	from.dropped = true
	w.drops++
	if less == nil {
		from.recordDrop(j)
		return false
	}
	from.recordDrop(less)
	w.waiting--
	w.doneLocked(less)
	return true
}

// trackLongestLocked makes dq the longest queue if it is.
func (w *Window) trackLongestLocked(dq *DestinationQueue) {
	if w.longest == nil || dq.queue.len() > w.longest.queue.len() {
		w.longest = dq
	}
}

// recordDrop adds a dropped job to its gap.
func (dq *DestinationQueue) recordDrop(j *Job) {
	dq.addGap(Gap{
		After: state.DueRow{Due: j.Due.Truncate(time.Millisecond)}, Until: j.Due,
		destQueue: dq, key: gapKey{j.Priority, j.Application, j.family()},
	})
}

// addGap records g, or widens the existing gap with the same key to cover it.
func (dq *DestinationQueue) addGap(g Gap) {
	old, known := dq.gaps[g.key]
	switch {
	case known:
		if c := old.After.Due.Compare(g.After.Due); c < 0 || (c == 0 && old.After.ID < g.After.ID) {
			g.After = old.After
		}
		if old.Until.After(g.Until) {
			g.Until = old.Until
		}
	case len(dq.gaps) >= maxGaps:
		return
	case dq.gaps == nil:
		dq.gaps = map[gapKey]Gap{}
	}
	dq.gaps[g.key] = g
}

// TakeGaps removes and returns up to n gaps whose senders are running out of jobs while others fill the queue. The
// caller should route the messages in each, and pass any part that it has not read to ReturnGap.
func (w *Window) TakeGaps(n int) (gaps []Gap) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dq := range w.destQueues {
		// The threshold is far below an equal share of the queue, so that the jobs fit this time.
		low := dq.queue.len() / (2 * reserveDivisor * max(1, len(dq.gaps)))
		for key, g := range dq.gaps {
			switch {
			case !w.held[g.Leadership()]:
				delete(dq.gaps, key)
			case len(gaps) < n && dq.queue.len() > 0 && dq.queue.count(key) <= low:
				delete(dq.gaps, key)
				gaps = append(gaps, g)
			}
		}
	}
	return gaps
}

// ReturnGap records the unread part of a gap that TakeGaps returned.
func (w *Window) ReturnGap(g Gap) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g.destQueue.addGap(g)
}

// count returns the number of waiting jobs that have the key.
func (q *priorityQueue) count(key gapKey) (n int) {
	level := q.find(key.priority)
	if level == nil {
		return 0
	}
	if _, m := level.find(key.application); m != nil {
		for _, f := range [...]*fairQueue{&m.queue.fresh, &m.queue.latest, &m.queue.backlog} {
			n += f.families.sizeOf(key.family)
		}
	}
	return n
}
