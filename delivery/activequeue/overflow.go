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
func (w *Queue) makeSpaceLocked(j *Job) bool {
	from := j.Queue
	var dropped *Job
	if w.longest != nil && w.longest.queue.len() > 2*(from.queue.len()+1) { // other queues have filled the window
		from = w.longest
		dropped = w.longest.queue.shed()
	} else {
		dropped = from.queue.evict(j)
	}
	from.dropped = true
	w.drops++
	if dropped == nil {
		from.recordDrop(j)
		return false
	}
	from.recordDrop(dropped)
	w.waiting--
	w.doneLocked(dropped)
	return true
}

// trackLongestLocked makes dq the longest queue if it is.
func (w *Queue) trackLongestLocked(destQueue *DestinationQueue) {
	if w.longest == nil || destQueue.queue.len() > w.longest.queue.len() {
		w.longest = destQueue
	}
}

// recordDrop adds a dropped job to its gap.
func (destQueue *DestinationQueue) recordDrop(j *Job) {
	destQueue.addGap(Gap{
		After: state.DueRow{Due: j.Due.Truncate(time.Millisecond)}, Until: j.Due,
		destQueue: destQueue, key: gapKey{j.Priority, j.Application, j.family()},
	})
}

// addGap records g, or widens the existing gap with the same key to cover it. A new gap is ignored if the queue already
// has maxGaps.
func (destQueue *DestinationQueue) addGap(g Gap) {
	old, known := destQueue.gaps[g.key]
	switch {
	case known:
		if c := old.After.Due.Compare(g.After.Due); c < 0 || (c == 0 && old.After.ID < g.After.ID) {
			g.After = old.After
		}
		if old.Until.After(g.Until) {
			g.Until = old.Until
		}
	case len(destQueue.gaps) >= maxGaps:
		return
	case destQueue.gaps == nil:
		destQueue.gaps = map[gapKey]Gap{}
	}
	destQueue.gaps[g.key] = g
}

// TakeGaps removes and returns up to n gaps whose senders are running out of jobs while others fill the queue. The
// caller should route the messages in each, and pass any part that it has not read to ReturnGap.
func (w *Queue) TakeGaps(n int) (gaps []Gap) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, destQueue := range w.destQueues {
		// The threshold is far below an equal share of the queue, so that the jobs fit this time.
		low := destQueue.queue.len() / (2 * reserveDivisor * max(1, len(destQueue.gaps)))
		for key, g := range destQueue.gaps {
			switch {
			case !w.leaderships[g.Leadership()]:
				delete(destQueue.gaps, key)
			case len(gaps) < n && destQueue.queue.len() > 0 && destQueue.queue.count(key) <= low:
				delete(destQueue.gaps, key)
				gaps = append(gaps, g)
			}
		}
	}
	return gaps
}

// ReturnGap records the unread part of a gap that TakeGaps returned.
func (w *Queue) ReturnGap(g Gap) {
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
