package delivery

import (
	"context"
	"maps"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

// MERGED(scan) finds due messages in a shard's due index while this node is the shard's active leader. It
// reads the newest rows (the tail) whenever the index changes, and periodically sweeps the whole index for
// older rows and for messages that did not fit into the active queue. New messages are announced directly and
// need no index read.
//
// All state belongs to the goroutine that calls Run.

const (
	// pageRows is how many rows of the index are read at once.
	pageRows = 500
	// peekRows is how many rows are read at once to find the next due time.
	peekRows = 16
	// tailOverlap is how far behind the newest row another can still appear, because concurrent log entries may be
	// reordered.
	tailOverlap = 250 * time.Millisecond
	// initialTailLength is the length of the tail when a leadership begins. Mail that arrived just before a failover is
	// at the end of the index, and must not wait until the first sweep has read the whole backlog.
	initialTailLength = 10 * time.Second
	// maxRecentRows limits how many tail rows are remembered. An operator can make a million due at once.
	maxRecentRows = 10_000
	// sweepPause is the normal minimum pause between sweeps. The pause is sweepPauseFactor times the duration of the
	// sweep, but at most maxSweepPause, because sweeping a backlog takes as long as draining it.
	sweepPause       = 5 * time.Second
	sweepPauseFactor = 20
	maxSweepPause    = 5 * time.Minute
	// pagePauseFactor throttles a sweep: if half a page did not fit into the active queue, the sweep pauses for
	// pagePauseFactor times the duration of a page. The following rows are unlikely to fit either, as when a
	// destination is down. The first sweep of a term never pauses, since the queue's contents are still
	// unknown.
	pagePauseFactor = 19
	// minSweepPause is the minimum pause between sweeps when the index has changed outside the tail.
	minSweepPause = 250 * time.Millisecond
	// After reading the tail, the scanner pauses for tailPauseFactor times the duration of the read, to limit CPU
	// use. The pause is at most maxTailPause, and at least minTailPause so that rows are read in batches.
	tailPauseFactor = 10
	maxTailPause    = 25 * time.Millisecond
	minTailPause    = 10 * time.Millisecond
)

// dueIndex is a shard's due index, as seen by its active leader. It is not called concurrently.
type dueIndex interface {
	// Due returns, in order, up to limit rows that follow after and are due by until.
	Due(after state.DueRow, until time.Time, limit int) []state.DueRow
	// Changed returns a channel that is closed when rows may have been added.
	Changed() <-chan struct{}
	// Arrivals returns the rows of messages accepted since the last call, which do not trigger Changed. It
	// reuses into, a slice that it returned earlier. Arrived signals that there are such rows.
	Arrivals(into []state.DueRow) []state.DueRow
	Arrived() <-chan struct{}
}

// sweepRequester is the active queue that receives the due messages. It is not called concurrently.
type sweepRequester interface {
	// Sweeps returns the number of sweeps requested so far, and a channel that is closed by the next request.
	Sweeps() (requests uint64, next <-chan struct{})
	// Dropped returns how many messages so far did not fit.
	Dropped() uint64
}

// scanOptions configure scanDueIndex. All fields are required.
type scanOptions struct {
	Index  dueIndex
	Window sweepRequester
	// Take is called for each due message, possibly more than once. It may block.
	Take func(context.Context, mail.MessageID)
	// Now is the shard's clock, against which due times are compared. It may stall or go backward.
	Now func() time.Time
	// Pace is the clock that times sweeps and pauses.
	Pace func() time.Time
}

// dueScanner is the state of scanDueIndex. It belongs to one goroutine.
type dueScanner struct {
	scanOptions

	// tail is the due time of the newest row seen. recent records when rows in the overlap were dispatched, so
	// that a row that did not fit is not routed again on every read. Entries last only for overlap, because
	// the message may change meanwhile, as by a hold and release.
	tail   time.Time
	recent map[state.DueRow]time.Time
	// read is the shard time of the last tail read.
	read time.Time
	// arrivals is the last batch of new messages, arrived the time of the last non-empty batch, and newest the
	// latest due time among all batches.
	arrivals []state.DueRow
	arrived  time.Time
	newest   time.Time
	// timer is reused by waitForChange.
	timer *time.Timer
	sweep sweepState
}

// sweepState tracks the page-by-page scan of the whole index.
type sweepState struct {
	// running is set during a sweep, and at is its position.
	running bool
	at      state.DueRow
	// next is when to read the next page or start the next sweep. served is the number of sweep requests
	// when the last sweep started.
	next   time.Time
	served uint64
	// dropped is the value of Window.Dropped before the last page.
	dropped uint64
	// ended is when the last sweep ended, and cost the total duration of its pages.
	ended time.Time
	cost  time.Duration
	// recheck is when to check whether a long pause can end early.
	recheck time.Time
}

// scanDueIndex passes due messages to o.Take until ctx is canceled.
func scanDueIndex(ctx context.Context, o scanOptions) {
	s := dueScanner{
		scanOptions: o, tail: o.Now().Add(-initialTailLength), recent: map[state.DueRow]time.Time{},
		timer: time.NewTimer(time.Hour), sweep: sweepState{next: o.Pace()},
	}
	defer s.timer.Stop()
	indexChanged := false // whether the index has changed
	for ctx.Err() == nil {
		changed := s.Index.Changed()
		_, requests := s.Window.Sweeps()
		s.takeArrivals(ctx)
		start := s.Pace()
		found := s.readTail(ctx)
		elapsed := s.Pace().Sub(start)
		if indexChanged && !found {
			s.sweepEarly()
		}
		if s.sweepPage(ctx) {
			indexChanged = false
			continue
		}
		s.waitForChange(ctx, min(max(elapsed*tailPauseFactor, minTailPause), maxTailPause), nil, nil)
		indexChanged = isClosed(changed)
		if indexChanged {
			continue // look up the next due time only when idle
		}
		s.waitForChange(ctx, s.untilNext(), changed, requests)
		indexChanged = isClosed(changed)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// waitForChange dispatches new arrivals until d has passed, either channel is closed or ctx is canceled.
func (s *dueScanner) waitForChange(ctx context.Context, d time.Duration, changed, requests <-chan struct{}) {
	s.timer.Reset(d)
	for {
		select {
		case <-s.Index.Arrived():
			s.takeArrivals(ctx)
			continue
		case <-ctx.Done():
		case <-changed:
		case <-requests:
		case <-s.timer.C:
		}
		return
	}
}

// takeArrivals passes newly accepted messages to Take.
func (s *dueScanner) takeArrivals(ctx context.Context) {
	s.arrivals = s.Index.Arrivals(s.arrivals)
	pace := s.Pace()
	for _, row := range s.arrivals {
		s.recordRow(row, pace)
		s.Take(ctx, row.ID)
		if row.Due.After(s.newest) {
			s.newest = row.Due
		}
	}
	if len(s.arrivals) > 0 {
		s.arrived = pace
	}
}

// dispatch passes a message from the index to Take, after any new arrivals. This keeps new mail from waiting
// behind the backlog after an outage.
func (s *dueScanner) dispatch(ctx context.Context, id mail.MessageID) {
	select {
	case <-s.Index.Arrived():
		s.takeArrivals(ctx)
	default:
	}
	s.Take(ctx, id)
}

// recordRow records when row was dispatched, so that readTail skips it.
func (s *dueScanner) recordRow(row state.DueRow, readAt time.Time) {
	if _, known := s.recent[row]; known || len(s.recent) < maxRecentRows {
		s.recent[row] = readAt
	}
}

// untilNext returns the time until the next row is due or the next sweep step.
func (s *dueScanner) untilNext() time.Duration {
	now := s.Now()
	wait := s.sweep.next.Sub(s.Pace())
	if !s.sweep.running {
		wait = min(wait, s.sweep.recheck.Sub(s.Pace()))
	}
	// Start where the last tail read ended, since rows may have become due after it.
	after := state.DueRow{Due: s.read.Add(time.Millisecond)}
	for {
		rows := s.Index.Due(after, now.Add(wait), peekRows)
		for _, row := range rows {
			if _, seen := s.recent[row]; !seen || row.Due.After(now) {
				return max(min(wait, row.Due.Sub(now)), time.Millisecond)
			}
		}
		if len(rows) < peekRows {
			return max(wait, time.Millisecond)
		}
		after = rows[peekRows-1]
	}
}

// readTail dispatches the rows that have become due since the last call. It advances by the rows seen and not
// by the clock, because a row appears only when its entry commits, which may be long after its timestamp. It
// reports whether it found rows or messages have arrived recently.
func (s *dueScanner) readTail(ctx context.Context) (found bool) {
	now := s.Now()
	pace := s.Pace()
	if s.tail.After(now) { // a clock that was ahead has been corrected
		s.tail = now
		s.newest = now
	}
	s.read = now
	found = !s.arrived.IsZero() && pace.Sub(s.arrived) <= tailOverlap
	after := state.DueRow{Due: s.tail.Add(-tailOverlap)}
	for ctx.Err() == nil {
		rows := s.Index.Due(after, now, pageRows)
		for _, row := range rows {
			if readAt, seen := s.recent[row]; seen && pace.Sub(readAt) <= tailOverlap {
				continue
			}
			s.recordRow(row, pace)
			found = true
			s.dispatch(ctx, row.ID)
		}
		if len(rows) > 0 {
			after = rows[len(rows)-1]
		}
		if len(rows) < pageRows {
			break
		}
	}
	for _, seen := range []time.Time{after.Due, s.newest} {
		if seen.After(s.tail) && !seen.After(now) {
			s.tail = seen
		}
	}
	maps.DeleteFunc(s.recent, func(row state.DueRow, readAt time.Time) bool {
		return row.Due.Before(s.tail.Add(-tailOverlap)) || pace.Sub(readAt) > tailOverlap
	})
	return found
}

// sweepEarly moves the next sweep forward. It is for index changes before the tail, such as a message that an
// operator released.
func (s *dueScanner) sweepEarly() {
	w := &s.sweep
	earliest := w.ended.Add(max(minSweepPause, w.cost*sweepPauseFactor))
	if !w.running && earliest.Before(w.next) {
		w.next = earliest
	}
}

// endLongPause starts the next sweep immediately if less than a page is due. The cost of the last sweep is
// then irrelevant, and the rows that it skipped are waiting.
func (s *dueScanner) endLongPause(pace time.Time) {
	w := &s.sweep
	if w.running || pace.Before(w.recheck) || !pace.Before(w.next) {
		return
	}
	w.recheck = pace.Add(sweepPause)
	if len(s.Index.Due(state.DueRow{}, s.Now(), pageRows)) < pageRows {
		w.next = pace
	}
}

// sweepPage dispatches the next page of the sweep if it is due, starting a sweep if necessary. It reports
// whether another page should follow immediately.
func (s *dueScanner) sweepPage(ctx context.Context) bool {
	w := &s.sweep
	start := s.Pace()
	requests, _ := s.Window.Sweeps()
	s.endLongPause(start)
	switch {
	case w.running && start.Before(w.next), !w.running && start.Before(w.next) && requests == w.served:
		return false
	case !w.running:
		w.running = true
		w.at = state.DueRow{}
		w.served = requests
		w.cost = 0
	}
	before := s.Window.Dropped()
	wasted := before-w.dropped >= pageRows/2 && !w.ended.IsZero()
	w.dropped = before
	rows := s.Index.Due(w.at, s.Now(), pageRows)
	for _, row := range rows {
		s.dispatch(ctx, row.ID)
	}
	now := s.Pace()
	elapsed := now.Sub(start)
	w.cost += elapsed
	if len(rows) < pageRows {
		w.running = false
		w.ended = now
		w.next = now.Add(min(max(sweepPause, w.cost*sweepPauseFactor), maxSweepPause))
		w.recheck = now.Add(sweepPause)
		return false
	}
	w.at = rows[len(rows)-1]
	w.next = now
	if wasted {
		w.next = now.Add(elapsed * pagePauseFactor)
	}
	return !wasted
}
