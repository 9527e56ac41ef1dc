package search

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// Request asks for messages of a shard.
type Request struct {
	Query words.Query `json:"query"`
	// Before is the id below which to begin, "" for the newest message.
	Before mail.MessageID `json:"before,omitempty"`
	Limit  int            `json:"limit"`
}

// Page is what was found, newest first.
type Page struct {
	Messages []Found `json:"messages"`
	// Until is the least id that was looked at, if More may be found below it.
	Until mail.MessageID `json:"until,omitempty"`
	More  bool           `json:"more,omitempty"`
	// Since is how far back the history goes; zero where there is none.
	Since time.Time `json:"since,omitzero"`
}

const (
	// The first stretch of time that is looked at, and the shortest.
	firstStretch = time.Second
	leastStretch = time.Millisecond
	// A stretch with more than full messages is cut, one with fewer than few is followed by a
	// longer one.
	full = 1024
	few  = 128
)

// Shard is where the messages of one are.
type Shard struct {
	// Timeline tells how far ahead the clock may have been that generated an ID.
	Timeline state.Timeline
	// View calls its argument with the state as it is now.
	View func(func(state.Reader)) error
	// Count is how many messages are open.
	Count func() (uint64, error)
	// Index finds messages that may fit, with ids below before and not older than from; open is how
	// many are open. It fails where going through the history is better. nil: there is none.
	Index func(q words.Query, open int, from time.Time, before mail.MessageID) (Walk, error)
}

// Walk is what an index has found. It is used by one goroutine.
type Walk interface {
	// Next is the next message that may fit, from the newest to the oldest; "" at the end.
	Next() (mail.MessageID, error)
	// Floor is before what time messages were accepted that the index may not have.
	Floor() time.Time
	// Open reports whether any open message may fit. Who asks has to Add them.
	Open() bool
	Add(ids []mail.MessageID)
}

// Find finds messages, until the limit is reached or ctx ends.
func (h Shard) Find(ctx context.Context, ask Request, now time.Time) (p Page, err error) {
	var walk Walk
	if h.Index != nil && ask.Query.ByID() == "" {
		open, err := h.Count()
		if err != nil {
			return p, err
		}
		from, until := bounds(ask, now, h.Timeline)
		before := begin(until)
		if ask.Before != "" {
			before = min(before, ask.Before)
		}
		// The view is opened behind it: what the index knows is there.
		if walk, err = h.Index(ask.Query, int(open), from, before); err != nil {
			walk = nil // the history is gone through
		}
	}
	err = h.View(func(r state.Reader) {
		s := &scan{ctx: ctx, r: r, ask: ask, now: now, timeline: h.Timeline, days: state.Days(r)}
		if ask.Query.OnlyOpen() {
			s.days = nil // those that have ended do not fit
		}
		if touched := ask.Query.Touched; !touched.IsZero() {
			s.days = slices.DeleteFunc(slices.Clone(s.days), func(day uint32) bool { return day < keys.DayOf(touched) })
		}
		p = s.page(walk)
		p.Since = h.Timeline.Wall(since(r, state.Days(r)))
	})
	return p, err
}

// bounds are between which times ids have to be looked at.
func bounds(ask Request, now time.Time, timeline state.Timeline) (from, until time.Time) {
	from, until = ask.Query.Between()
	// An id is drawn before its message is accepted, at most a day before.
	if !from.IsZero() {
		from = from.Add(-24 * time.Hour)
	}
	if hi := now.Add(time.Hour); until.IsZero() || hi.Before(until) {
		until = hi
	}
	if stamp := timeline.Stamp(until); stamp.After(until) {
		until = stamp.Add(time.Hour)
	}
	if ask.Before != "" && ask.Before.Time().Before(until) {
		until = ask.Before.Time().Add(time.Millisecond)
	}
	return from, until
}

func (s *scan) page(walk Walk) (p Page) {
	if id := s.ask.Query.ByID(); id != "" {
		s.look(id)
		p.Messages = s.take()
		return p
	}
	from, hi := bounds(s.ask, s.now, s.timeline)
	if walk != nil {
		if s.follow(walk, from, &p) {
			return p
		}
		if s.ask.Before != "" && s.ask.Before.Time().Before(hi) {
			hi = s.ask.Before.Time().Add(time.Millisecond)
		}
	}
	stretch := firstStretch
	if hi.After(s.now) { // where there is nothing, but for clocks that are ahead
		stretch += hi.Sub(s.now)
	}
	for hi.After(from) && hi.UnixMilli() > 0 {
		lo := hi.Add(-stretch)
		if stretch > leastStretch && s.crowded(lo, hi) {
			stretch = max(stretch/4, leastStretch)
			continue
		}
		seen := s.between(lo, hi)
		if s.ctx.Err() != nil {
			p.Until, p.More = begin(hi), true
			break
		}
		p.Messages = append(p.Messages, s.take()...)
		if hi = lo; seen < few {
			stretch *= 8
		}
		if s.full(&p) {
			break
		}
	}
	return p
}

// full ends a page that has enough.
func (s *scan) full(p *Page) bool {
	if len(p.Messages) < s.ask.Limit {
		return false
	}
	p.Messages = p.Messages[:s.ask.Limit]
	p.Until, p.More = p.Messages[s.ask.Limit-1].ID, true
	return true
}

// follow looks at what the index has found. It reports whether the page is done; otherwise the
// history below ask.Before remains to be gone through.
func (s *scan) follow(walk Walk, from time.Time, p *Page) (done bool) {
	if walk.Open() && state.Count(s.r).Messages > 0 {
		var open []mail.MessageID
		state.Open(s.r, "", func(id mail.MessageID) bool {
			open = append(open, id)
			return s.ctx.Err() == nil
		})
		walk.Add(open)
	}
	for {
		if s.ctx.Err() != nil {
			p.Until, p.More = s.ask.Before, true
			if p.Until == "" {
				_, until := bounds(s.ask, s.now, s.timeline)
				p.Until = begin(until)
			}
			return true
		}
		id, err := walk.Next()
		if err != nil {
			return false
		}
		if id == "" || id.Time().Before(walk.Floor()) {
			break
		}
		if id.Time().Before(from) {
			return true
		}
		s.look(id)
		p.Messages = append(p.Messages, s.take()...)
		s.ask.Before = id
		if s.full(p) {
			return true
		}
	}
	if floor := begin(walk.Floor()); s.ask.Before == "" || floor < s.ask.Before {
		s.ask.Before = floor
	}
	return false
}

// begin is the least id of the time.
func begin(t time.Time) mail.MessageID {
	return mail.NewMessageID(time.UnixMilli(max(t.UnixMilli(), 0)), 0, [5]byte{})
}

// since is when the first message ended whose history is kept, to the day, or when the oldest
// open message came.
func since(r state.Reader, days []uint32) time.Time {
	var first time.Time
	if len(days) > 0 {
		first = keys.DayEnd(days[0]).Add(-24 * time.Hour)
	}
	if state.Count(r).Messages == 0 {
		return first
	}
	state.Open(r, "", func(id mail.MessageID) bool {
		if at := id.Time(); first.IsZero() || at.Before(first) {
			first = at
		}
		return false
	})
	return first
}

// scan goes through a shard.
type scan struct {
	ctx   context.Context
	r     state.Reader
	ask   Request
	now   time.Time
	days  []uint32
	found []Found
	pace

	timeline state.Timeline
}

// pace has a search leave half of the time to mail, once it takes long.
type pace struct {
	began time.Time
	done  int
}

const (
	// quick is how long a search goes on without a rest, and then the length of its rests.
	quick = 100 * time.Millisecond
	rest  = 10 * time.Millisecond
)

// step is called for each message.
func (p *pace) step() {
	if p.done++; p.done%64 != 0 {
		return
	}
	now := time.Now()
	if p.began.IsZero() {
		p.began = now.Add(quick)
	}
	if now.Sub(p.began) > rest {
		time.Sleep(rest)
		p.began = time.Now()
	}
}

// take gives what was found, newest first.
func (s *scan) take() []Found {
	found := s.found
	s.found = nil
	slices.SortFunc(found, func(a, b Found) int { return strings.Compare(string(b.ID), string(a.ID)) })
	return found
}

// span is the ids of the time that are below those that were looked at.
func (s *scan) span(from, until time.Time) (lo, hi mail.MessageID) {
	lo, hi = begin(from), begin(until)
	if s.ask.Before != "" {
		hi = min(hi, s.ask.Before)
	}
	return lo, hi
}

// crowded reports whether there are more messages of the time than are looked at together. It
// reads none of them.
func (s *scan) crowded(from, until time.Time) bool {
	lo, hi := s.span(from, until)
	seen := 0
	state.OpenFrom(s.r, lo, hi, func(mail.MessageID) bool {
		seen++
		return seen <= full
	})
	for _, day := range s.days {
		if keys.DayEnd(day).After(from) && seen <= full {
			state.Ended(s.r, day, lo, hi, func(state.Past) bool {
				seen++
				return seen <= full
			})
		}
	}
	return seen > full
}

// between looks at the messages whose ids are of the time, until ctx ends. It returns how many
// there are.
func (s *scan) between(from, until time.Time) (seen int) {
	lo, hi := s.span(from, until)
	s.found = nil
	state.OpenFrom(s.r, lo, hi, func(id mail.MessageID) bool {
		seen++
		s.look(id)
		return s.ctx.Err() == nil
	})
	for _, day := range s.days {
		if !keys.DayEnd(day).After(from) {
			continue
		}
		state.Ended(s.r, day, lo, hi, func(p state.Past) bool {
			seen++
			s.judge(p.History(), nil)
			return s.ctx.Err() == nil
		})
	}
	return seen
}

// look looks at one message.
func (s *scan) look(id mail.MessageID) {
	open, _ := state.Load(s.r, id)
	history, _ := state.History(s.r, id)
	s.judge(history, open)
}

func (s *scan) judge(history []state.Record, open *state.Message) {
	s.step()
	m, ok := read(history)
	if !ok {
		return
	}
	if m.open = open; m.matches(s.ask.Query, s.now) {
		s.found = append(s.found, m.found(s.ask.Query, s.now))
	}
}
