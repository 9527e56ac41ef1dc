package delivery

import (
	"context"
	"maps"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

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
	// destination is down. Since the queue's contents are still unknown in the first sweep of a term, that one
	// pauses only on a congested node, and by firstPagePauseFactor.
	pagePauseFactor      = 19
	firstPagePauseFactor = 4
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
	// TakeArrivals returns the rows of messages accepted since the last call, which do not trigger Changed. It
	// reuses into, a slice that it returned earlier. ArrivalSignal signals that there are such rows.
	TakeArrivals(into []state.DueRow) []state.DueRow
	ArrivalSignal() <-chan struct{}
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
	Index       dueIndex
	ActiveQueue sweepRequester
	// OnDue is called for each due message, possibly more than once. It may block.
	OnDue func(context.Context, mail.MessageID)
	// ShardNow is the shard's clock, against which due times are compared. It may stall or go backward.
	ShardNow func() time.Time
	// LocalNow is the clock that times sweeps and pauses.
	LocalNow func() time.Time
	// IsCongested reports whether inbound mail is waiting for the node.
	IsCongested func() bool
}

// dueScanner finds due messages in a shard's due index while this node is the shard's active leader.
//
// It reads the newest rows (the tail) whenever the index changes, and periodically sweeps the whole index for older
// rows and for messages that did not fit into the active queue. New messages are announced directly and need no
// index read. All state belongs to the goroutine that calls scanDueIndex.
type dueScanner struct {
	scanOptions

	// tailDue is the due time of the newest row seen. recent records when rows in the overlap were dispatched, so
	// that a row that did not fit is not routed again on every read. Entries last only for overlap, because
	// the message may change meanwhile, as by a hold and release.
	tailDue time.Time
	recent  map[state.DueRow]time.Time
	// tailReadAt is the shard time of the last tail read.
	tailReadAt time.Time
	// arrivals is the last batch of new messages, arrived the time of the last non-empty batch, and newest the
	// latest due time among all batches.
	arrivals         []state.DueRow
	lastArrivalAt    time.Time
	newestArrivalDue time.Time
	// timer is reused by waitForChange.
	timer *time.Timer
	sweep sweepState
}

// sweepState tracks the page-by-page scan of the whole index.
type sweepState struct {
	// running is set during a sweep, and at is its position.
	running  bool
	position state.DueRow
	// nextAt is when to read the next page or start the next sweep. served is the number of sweep requests
	// when the last sweep started.
	nextAt         time.Time
	servedRequests uint64
	// dropped is the value of Queue.Dropped before the last page.
	dropped uint64
	// endedAt is when the last sweep ended, and cost the total duration of its pages.
	endedAt time.Time
	cost    time.Duration
	// recheckAt is when to check whether a long pause can end early.
	recheckAt time.Time
}

// scanDueIndex passes due messages to o.Take until ctx is canceled.
func scanDueIndex(ctx context.Context, o scanOptions) {
	s := dueScanner{
		scanOptions: o, tailDue: o.ShardNow().Add(-initialTailLength), recent: map[state.DueRow]time.Time{},
		timer: time.NewTimer(time.Hour), sweep: sweepState{nextAt: o.LocalNow()},
	}
	defer s.timer.Stop()
	indexChanged := false // whether the index has changed
	for ctx.Err() == nil {
		changed := s.Index.Changed()
		_, requests := s.ActiveQueue.Sweeps()
		s.takeArrivals(ctx)
		start := s.LocalNow()
		found := s.readTail(ctx)
		elapsed := s.LocalNow().Sub(start)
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
		case <-s.Index.ArrivalSignal():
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

// takeArrivals passes newly accepted messages to OnDue.
func (s *dueScanner) takeArrivals(ctx context.Context) {
	s.arrivals = s.Index.TakeArrivals(s.arrivals)
	localNow := s.LocalNow()
	for _, row := range s.arrivals {
		s.recordRow(row, localNow)
		s.OnDue(ctx, row.ID)
		if row.Due.After(s.newestArrivalDue) {
			s.newestArrivalDue = row.Due
		}
	}
	if len(s.arrivals) > 0 {
		s.lastArrivalAt = localNow
	}
}

// dispatch passes a message from the index to OnDue, after any new arrivals. This keeps new mail from waiting
// behind the backlog after an outage.
func (s *dueScanner) dispatch(ctx context.Context, id mail.MessageID) {
	select {
	case <-s.Index.ArrivalSignal():
		s.takeArrivals(ctx)
	default:
	}
	s.OnDue(ctx, id)
}

// recordRow records when row was dispatched, so that readTail skips it.
func (s *dueScanner) recordRow(row state.DueRow, readAt time.Time) {
	if _, known := s.recent[row]; known || len(s.recent) < maxRecentRows {
		s.recent[row] = readAt
	}
}

// untilNext returns the time until the next row is due or the next sweep step.
func (s *dueScanner) untilNext() time.Duration {
	now := s.ShardNow()
	wait := s.sweep.nextAt.Sub(s.LocalNow())
	if !s.sweep.running {
		wait = min(wait, s.sweep.recheckAt.Sub(s.LocalNow()))
	}
	// Start where the last tail read ended, since rows may have become due after it.
	after := state.DueRow{Due: s.tailReadAt.Add(time.Millisecond)}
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
	now := s.ShardNow()
	localNow := s.LocalNow()
	if s.tailDue.After(now) { // a clock that was ahead has been corrected
		s.tailDue = now
		s.newestArrivalDue = now
	}
	s.tailReadAt = now
	found = !s.lastArrivalAt.IsZero() && localNow.Sub(s.lastArrivalAt) <= tailOverlap
	after := state.DueRow{Due: s.tailDue.Add(-tailOverlap)}
	for ctx.Err() == nil {
		rows := s.Index.Due(after, now, pageRows)
		for _, row := range rows {
			if readAt, seen := s.recent[row]; seen && localNow.Sub(readAt) <= tailOverlap {
				continue
			}
			s.recordRow(row, localNow)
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
	for _, seen := range []time.Time{after.Due, s.newestArrivalDue} {
		if seen.After(s.tailDue) && !seen.After(now) {
			s.tailDue = seen
		}
	}
	maps.DeleteFunc(s.recent, func(row state.DueRow, readAt time.Time) bool {
		return row.Due.Before(s.tailDue.Add(-tailOverlap)) || localNow.Sub(readAt) > tailOverlap
	})
	return found
}

// sweepEarly moves the next sweep forward. It is for index changes before the tail, such as a message that an
// operator released.
func (s *dueScanner) sweepEarly() {
	w := &s.sweep
	earliest := w.endedAt.Add(max(minSweepPause, w.cost*sweepPauseFactor))
	if !w.running && earliest.Before(w.nextAt) {
		w.nextAt = earliest
	}
}

// endLongPause starts the next sweep immediately if less than a page is due. The cost of the last sweep is
// then irrelevant, and the rows that it skipped are waiting.
func (s *dueScanner) endLongPause(localNow time.Time) {
	sweep := &s.sweep
	if sweep.running || localNow.Before(sweep.recheckAt) || !localNow.Before(sweep.nextAt) {
		return
	}
	sweep.recheckAt = localNow.Add(sweepPause)
	if len(s.Index.Due(state.DueRow{}, s.ShardNow(), pageRows)) < pageRows {
		sweep.nextAt = localNow
	}
}

// sweepPage dispatches the next page of the sweep if it is due, starting a sweep if necessary. It reports
// whether another page should follow immediately.
func (s *dueScanner) sweepPage(ctx context.Context) bool {
	sweep := &s.sweep
	start := s.LocalNow()
	requests, _ := s.ActiveQueue.Sweeps()
	s.endLongPause(start)
	switch {
	case sweep.running && start.Before(sweep.nextAt), !sweep.running && start.Before(sweep.nextAt) && requests == sweep.servedRequests:
		return false
	case !sweep.running:
		sweep.running = true
		sweep.position = state.DueRow{}
		sweep.servedRequests = requests
		sweep.cost = 0
	}
	droppedBefore := s.ActiveQueue.Dropped()
	factor := s.pauseFactor(droppedBefore - sweep.dropped)
	sweep.dropped = droppedBefore
	rows := s.Index.Due(sweep.position, s.ShardNow(), pageRows)
	for _, row := range rows {
		s.dispatch(ctx, row.ID)
	}
	now := s.LocalNow()
	elapsed := now.Sub(start)
	sweep.cost += elapsed
	if len(rows) < pageRows {
		sweep.running = false
		sweep.endedAt = now
		sweep.nextAt = now.Add(min(max(sweepPause, sweep.cost*sweepPauseFactor), maxSweepPause))
		sweep.recheckAt = now.Add(sweepPause)
		return false
	}
	sweep.position = rows[len(rows)-1]
	sweep.nextAt = now.Add(elapsed * factor)
	return factor == 0
}

// pauseFactor returns the ratio of the pause after a page to its duration, given how many jobs the active queue has
// dropped since the previous page. If those are many, reading further pages at full speed would be in vain.
func (s *dueScanner) pauseFactor(dropped uint64) time.Duration {
	switch {
	case dropped < pageRows/2:
		return 0
	case !s.sweep.endedAt.IsZero():
		return pagePauseFactor
	case s.IsCongested():
		return firstPagePauseFactor
	}
	return 0
}
