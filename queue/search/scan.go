package search

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
	"quorumta/queue/summary"
)

// Request is a search of one shard.
type Request struct {
	Query syntax.Query `json:"query"`
	// Before restricts the search to lower IDs. If it is empty, the search starts with the newest message.
	Before mail.MessageID `json:"before,omitempty"`
	Limit  int            `json:"limit"`
}

// Page holds one page of matches, newest first.
type Page struct {
	Messages []Result `json:"messages"`
	// Until is the lowest ID examined. It is set if More is, meaning that older matches may exist.
	Until mail.MessageID `json:"until,omitempty"`
	More  bool           `json:"more,omitempty"`
	// Since is the start of the retained history, or zero if there is none.
	Since time.Time `json:"since,omitzero"`
	// Unlocated is set if the query names a next hop, and that of some recipient is unknown.
	Unlocated bool `json:"unlocated,omitempty"`
}

const (
	// The initial and the minimum length of a scan's time window.
	firstWindow = time.Second
	minWindow   = time.Millisecond
	// A window with more messages than its capacity is shortened, and a nearly empty one is followed by a longer
	// one. The capacity is between these bounds.
	minPerWindow = 32
	maxPerWindow = 1024
)

// Shard gives a search access to one shard's state and index.
type Shard struct {
	// Timeline tells how far ahead the clock may have been that generated an ID.
	Timeline state.Timeline
	// View calls its argument with a snapshot of the state.
	View func(func(state.Reader)) error
	// Count returns the number of queued messages.
	Count func() (uint64, error)
	// Index returns the candidate messages with IDs below before and not older than from. open is the number
	// of queued messages. It fails if scanning the history is better, and is nil if there is no index.
	Index func(q syntax.Query, open int, from time.Time, before mail.MessageID) (CandidateIterator, error)
}

// CandidateIterator iterates over the candidates that an index has found. It is not safe for concurrent use.
type CandidateIterator interface {
	// Next returns the next candidate, newest first, or "" at the end.
	Next() (mail.MessageID, error)
	// CoveredSince returns the time before which accepted messages may be missing from the index.
	CoveredSince() time.Time
	// MayMatchQueued reports whether any queued message may match. If so, the caller must Add them all.
	MayMatchQueued() bool
	Add(ids []mail.MessageID)
}

// Find returns the shard's messages that match the request, newest first, until the limit is reached or ctx is
// canceled.
func (sh Shard) Find(ctx context.Context, req Request, now time.Time) (p Page, err error) {
	var candidates CandidateIterator
	if sh.Index != nil && req.Query.QueueID() == "" {
		queuedCount, err := sh.Count()
		if err != nil {
			return p, err
		}
		from, until := idTimeRange(req, now, sh.Timeline)
		before := firstID(until)
		if req.Before != "" {
			before = min(before, req.Before)
		}
		// The snapshot is taken afterward, so it contains everything that the index knows.
		candidates, err = sh.Index(req.Query, int(queuedCount), from, before)
		if err != nil {
			candidates = nil // fall back to scanning the history
		}
	}
	err = sh.View(func(r state.Reader) {
		s := &shardScan{ctx: ctx, r: r, req: req, now: now, timeline: sh.Timeline, days: state.HistoryDays(r)}
		if req.Query.OnlyQueued() {
			s.days = nil // no completed message can match
		}
		if changedSince := req.Query.ChangedSince; !changedSince.IsZero() {
			s.days = slices.DeleteFunc(slices.Clone(s.days), func(day uint32) bool { return day < keys.DayOf(changedSince) })
		}
		p = s.page(candidates)
		p.Since = sh.Timeline.ToWall(historyStart(r, state.HistoryDays(r)))
	})
	return p, err
}

// idTimeRange returns the range of ID timestamps that a request has to cover.
func idTimeRange(req Request, now time.Time, timeline state.Timeline) (from, until time.Time) {
	from, until = req.Query.TimeRange()
	// An ID is generated up to a day before its message is accepted.
	if !from.IsZero() {
		from = from.Add(-24 * time.Hour)
	}
	// The clock of the accepting node may be ahead.
	if hi := now.Add(time.Hour); until.IsZero() || hi.Before(until) {
		until = hi
	}
	// After such a clock is corrected, the shard's timestamps stay ahead for a while.
	if stamp := timeline.ToStamp(until); stamp.After(until) {
		until = stamp.Add(time.Hour)
	}
	// A later page starts at the cursor, whose millisecond may have further IDs.
	if req.Before != "" && req.Before.Time().Before(until) {
		until = req.Before.Time().Add(time.Millisecond)
	}
	return from, until
}

// page runs the search: by ID, or through candidates if it is not nil, and then by scanning time windows backward.
func (s *shardScan) page(candidates CandidateIterator) (p Page) {
	if id := s.req.Query.QueueID(); id != "" {
		s.checkID(id)
		p.Messages = s.takeMatches()
		return p
	}
	from, hi := idTimeRange(s.req, s.now, s.timeline)
	if candidates != nil {
		if s.followIndex(candidates, from, &p) {
			return p
		}
		if s.req.Before != "" && s.req.Before.Time().Before(hi) {
			hi = s.req.Before.Time().Add(time.Millisecond)
		}
	}
	window := firstWindow
	if hi.After(s.now) { // future IDs come only from clocks that are ahead
		window += hi.Sub(s.now)
	}
	for hi.After(from) && hi.UnixMilli() > 0 {
		lo := hi.Add(-window)
		if window > minWindow && s.isDense(lo, hi) {
			window = max(window/4, minWindow)
			continue
		}
		scanned := s.scanWindow(lo, hi)
		if s.ctx.Err() != nil {
			p.Until = firstID(hi)
			p.More = true
			break
		}
		p.Messages = append(p.Messages, s.takeMatches()...)
		hi = lo
		if scanned < s.windowCapacity()/8 { // the window was sparse
			window *= 8
		}
		if s.finishIfFull(&p) {
			break
		}
		if s.isOverBudget() {
			p.Until = firstID(hi)
			p.More = true
			break
		}
	}
	return p
}

// isOverBudget reports whether a search for parts of names has examined enough messages for one page.
func (s *shardScan) isOverBudget() bool { return s.req.Query.Partial && s.done >= maxPartialScan }

// finishIfFull reports whether p has reached the limit, and if so truncates it and sets its cursor.
func (s *shardScan) finishIfFull(p *Page) bool {
	if len(p.Messages) < s.req.Limit {
		return false
	}
	p.Messages = p.Messages[:s.req.Limit]
	p.Until = p.Messages[s.req.Limit-1].ID
	p.More = true
	return true
}

// followIndex checks the index's candidates and adds the matches to p. It reports whether the page is done. If
// not, the history below req.Before remains to be scanned.
func (s *shardScan) followIndex(candidates CandidateIterator, from time.Time, p *Page) (done bool) {
	if candidates.MayMatchQueued() && state.ReadCounts(s.r).Messages > 0 {
		var queuedIDs []mail.MessageID
		state.EachQueuedWith(s.r, "", lastID, requiredTraits(s.req.Query), func(id mail.MessageID, possible bool) bool {
			if possible {
				queuedIDs = append(queuedIDs, id)
			}
			return s.ctx.Err() == nil
		})
		candidates.Add(queuedIDs)
	}
	for {
		if s.ctx.Err() != nil || s.isOverBudget() {
			p.Until = s.req.Before
			p.More = true
			if p.Until == "" {
				_, until := idTimeRange(s.req, s.now, s.timeline)
				p.Until = firstID(until)
			}
			return true
		}
		id, err := candidates.Next()
		if err != nil {
			return false
		}
		if id == "" || id.Time().Before(candidates.CoveredSince()) {
			break
		}
		if id.Time().Before(from) {
			return true
		}
		s.checkID(id)
		p.Messages = append(p.Messages, s.takeMatches()...)
		s.req.Before = id
		if s.finishIfFull(p) {
			return true
		}
	}
	if floor := firstID(candidates.CoveredSince()); s.req.Before == "" || floor < s.req.Before {
		s.req.Before = floor
	}
	return false
}

// requiredTraits returns the traits without which a queued message cannot match q.
func requiredTraits(q syntax.Query) (needs state.Traits) {
	for _, t := range q.Terms {
		if t.Kind == syntax.Is && !t.Negated {
			needs.Held = needs.Held || t.Text == string(summary.Held)
			needs.Doubted = needs.Doubted || t.Text == string(summary.InDoubt)
		}
	}
	return needs
}

// lastID is above every message ID.
const lastID mail.MessageID = "~"

// firstID returns the lowest possible ID with timestamp t.
func firstID(t time.Time) mail.MessageID {
	return mail.NewMessageID(time.UnixMilli(max(t.UnixMilli(), 0)), 0, [5]byte{})
}

// historyStart returns the start of the oldest retained day, or the time of the oldest queued message if that
// is earlier.
func historyStart(r state.Reader, days []uint32) time.Time {
	var first time.Time
	if len(days) > 0 {
		first = keys.DayEnd(days[0]).Add(-24 * time.Hour)
	}
	if state.ReadCounts(r).Messages == 0 {
		return first
	}
	state.EachQueued(r, "", func(id mail.MessageID) bool {
		if at := id.Time(); first.IsZero() || at.Before(first) {
			first = at
		}
		return false
	})
	return first
}

// shardScan holds the state of one search in a shard.
type shardScan struct {
	ctx   context.Context
	r     state.Reader
	req   Request
	now   time.Time
	days  []uint32
	found []Result
	throttle

	timeline state.Timeline
}

// throttle makes a long search sleep half of the time, so that it does not starve mail processing.
type throttle struct {
	startedAt time.Time
	done      int
}

const (
	// A search runs unthrottled for throttleAfter, and then alternates between working and sleeping for
	// throttleSlice.
	throttleAfter = 100 * time.Millisecond
	throttleSlice = 10 * time.Millisecond
)

// step must be called for each message. It sleeps when the time slice is used up.
func (t *throttle) step() {
	t.done++
	if t.done%64 != 0 { // read the clock only for every 64th message
		return
	}
	now := time.Now()
	if t.startedAt.IsZero() {
		t.startedAt = now.Add(throttleAfter)
	}
	if now.Sub(t.startedAt) > throttleSlice {
		time.Sleep(throttleSlice)
		t.startedAt = time.Now()
	}
}

// takeMatches returns the collected matches, newest first, and clears them.
func (s *shardScan) takeMatches() []Result {
	found := s.found
	s.found = nil
	slices.SortFunc(found, func(a, b Result) int { return strings.Compare(string(b.ID), string(a.ID)) })
	return found
}

// idRange returns the ID range for a time window, excluding the IDs already examined.
func (s *shardScan) idRange(from, until time.Time) (lo, hi mail.MessageID) {
	lo = firstID(from)
	hi = firstID(until)
	if s.req.Before != "" {
		hi = min(hi, s.req.Before)
	}
	return lo, hi
}

// windowCapacity returns the number of messages that the next window may have. A window is examined completely, so
// it starts at the size of the page, and grows with the work that has not filled the page.
func (s *shardScan) windowCapacity() int {
	return min(max(minPerWindow, s.req.Limit, s.done), maxPerWindow)
}

// isDense reports whether a time window exceeds its capacity, without decoding its messages.
func (s *shardScan) isDense(from, until time.Time) bool {
	lo, hi := s.idRange(from, until)
	capacity := s.windowCapacity()
	scanned := 0
	state.EachQueuedFrom(s.r, lo, hi, func(mail.MessageID) bool {
		scanned++
		return scanned <= capacity
	})
	for _, day := range s.days {
		if keys.DayEnd(day).After(from) && scanned <= capacity {
			state.EachCompleted(s.r, day, lo, hi, func(state.CompletedMessage) bool {
				scanned++
				return scanned <= capacity
			})
		}
	}
	return scanned > capacity
}

// scanWindow matches the messages whose IDs fall in a time window, until ctx is canceled. It returns the
// number examined.
func (s *shardScan) scanWindow(from, until time.Time) (scanned int) {
	lo, hi := s.idRange(from, until)
	s.found = nil
	scanned = s.scanQueued(lo, hi)
	for _, day := range s.days {
		if !keys.DayEnd(day).After(from) {
			continue
		}
		state.EachCompleted(s.r, day, lo, hi, func(p state.CompletedMessage) bool {
			scanned++
			s.checkHistory(p.History(), nil)
			return s.ctx.Err() == nil
		})
	}
	return scanned
}

// scanQueued is scanWindow for the queued messages with an ID in [lo, hi). It loads them in batches, unless the status
// rules out most of them.
func (s *shardScan) scanQueued(lo, hi mail.MessageID) (scanned int) {
	needs := requiredTraits(s.req.Query)
	if needs == (state.Traits{}) {
		state.EachQueuedHistory(s.r, lo, hi, func(history []state.Record, load func() *state.Message) bool {
			scanned++
			s.checkHistory(history, load())
			return s.ctx.Err() == nil
		})
		return scanned
	}
	state.EachQueuedWith(s.r, lo, hi, needs, func(id mail.MessageID, possible bool) bool {
		scanned++
		if possible {
			s.checkID(id)
		} else {
			s.step()
		}
		return s.ctx.Err() == nil
	})
	return scanned
}

// checkID loads one message and collects it if it matches.
func (s *shardScan) checkID(id mail.MessageID) {
	queued, _ := state.Load(s.r, id)
	history, _ := state.History(s.r, id)
	s.checkHistory(history, queued)
}

// checkHistory collects a message if it matches the query. queued is nil for a completed message.
func (s *shardScan) checkHistory(history []state.Record, queued *state.Message) {
	s.step()
	view := NewView(history, queued, s.req.Query.HidesCopies())
	m, ok := summarize(view.History, view.Message, s.now)
	if !ok {
		return
	}
	selected, ok := m.match(s.req.Query, s.now)
	if s.req.Query.Partial {
		if ok {
			return
		}
		selected, ok = m.matchPartly(s.req.Query, s.now)
	}
	if ok {
		s.found = append(s.found, m.result(s.req.Query, selected, s.now))
	}
}
