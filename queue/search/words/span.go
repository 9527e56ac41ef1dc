package words

import (
	"strings"
	"time"
)

// sides are what stands before and behind the two points of a range.
type sides struct {
	of     [2]moment
	ranged bool
}

// add takes one more word, or leaves everything as it is and reports false.
func (s *sides) add(text string, now time.Time) bool {
	next := *s
	for i, piece := range strings.Split(text, "..") {
		if i > 0 && next.ranged {
			return false
		}
		next.ranged = next.ranged || i > 0
		if piece == "" {
			continue
		}
		side := &next.of[0]
		if next.ranged {
			side = &next.of[1]
		}
		m, ok := parseMoment(piece, now)
		if !ok || m.dated() && side.dated() || m.timed() && side.timed() {
			return false
		}
		if side.dated() {
			m.day = side.day
		} else if side.timed() {
			m.clock, m.unit = side.clock, side.unit
		}
		*side = m
	}
	*s = next
	return true
}

// span reads a time or a range of times, which may be several words: "12-16 14:00..15:00". It
// returns how many it has read.
func span(list []word, now time.Time) (t Term, used int, err error) {
	var s sides
	for used < len(list) && (used == 0 || !list[used].not) && !list[used].quoted && list[used].key == "" && s.add(list[used].text, now) {
		used++
	}
	if s.of[0].unit == 0 && s.of[1].unit == 0 {
		return t, 0, nil
	}
	t.Kind = Accepted
	if s.ranged {
		t.From, t.Until = s.between(now)
	} else {
		t.From, t.Until = s.of[0].about(now)
	}
	if !t.From.IsZero() && !t.Until.IsZero() && !t.From.Before(t.Until) {
		return t, used, mistake("the time range ends before it begins")
	}
	return t, used, nil
}

// about is when a message was accepted of which somebody knows the time: on that day, or around
// that time of it.
func (m moment) about(now time.Time) (from, until time.Time) {
	day := today(now)
	if !m.timed() {
		return m.on(day), m.end(day)
	}
	if !m.dated() && m.on(day).Add(-around).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	return m.on(day).Add(-around), m.on(day).Add(around)
}

// between is from the first side to the second. Times of day without a day are the last that
// have been.
func (s *sides) between(now time.Time) (from, until time.Time) {
	a, b, day := s.of[0], s.of[1], today(now)
	begin := a
	if a.unit == 0 {
		begin = b
	}
	if !begin.dated() && begin.on(day).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	if a.dated() {
		day = a.day
	}
	if a.unit != 0 {
		from = a.on(day)
	}
	if b.unit == 0 {
		return from, until
	}
	until = b.end(day)
	if !b.dated() && !until.After(from) { // past midnight
		until = b.end(day.AddDate(0, 0, 1))
	}
	return from, until
}
