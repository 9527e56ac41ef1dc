package words

import (
	"strings"
	"time"
)

// timeRange holds the moments before and after the ".." of a range.
type timeRange struct {
	ends   [2]timeSpec
	ranged bool
}

// add extends the range with one more word. If the word does not fit, it returns false and changes nothing.
func (r *timeRange) add(text string, now time.Time) bool {
	next := *r
	for i, piece := range strings.Split(text, "..") {
		if i > 0 && next.ranged {
			return false
		}
		next.ranged = next.ranged || i > 0
		if piece == "" {
			continue
		}
		side := &next.ends[0]
		if next.ranged {
			side = &next.ends[1]
		}
		m, ok := parseMoment(piece, now)
		if !ok || (m.dated() && side.dated()) || (m.timed() && side.timed()) {
			return false
		}
		if side.dated() {
			m.day = side.day
		} else if side.timed() {
			m.clock = side.clock
			m.unit = side.unit
		}
		*side = m
	}
	*r = next
	return true
}

// parseTimeTerm parses a time or time range, which may span several words: "12-16 14:00..15:00". It returns
// the number of words consumed, which is 0 if list does not start with a time.
func parseTimeTerm(list []word, now time.Time) (t Term, used int, err error) {
	var s timeRange
	for used < len(list) && (used == 0 || !list[used].not) && !list[used].quoted && list[used].key == "" && s.add(list[used].text, now) {
		used++
	}
	if s.ends[0].unit == 0 && s.ends[1].unit == 0 {
		return t, 0, nil
	}
	t.Kind = Accepted
	if s.ranged {
		t.From, t.Until = s.resolve(now)
	} else {
		t.From, t.Until = s.ends[0].window(now)
	}
	if !t.From.IsZero() && !t.Until.IsZero() && !t.From.Before(t.Until) {
		return t, used, syntaxErrorf("the time range ends before it begins")
	}
	return t, used, nil
}

// window returns the acceptance times that m matches on its own: the whole day, or timeTolerance around a time
// of day.
func (m timeSpec) window(now time.Time) (from, until time.Time) {
	day := today(now)
	if !m.timed() {
		return m.on(day), m.end(day)
	}
	if !m.dated() && m.on(day).Add(-timeTolerance).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	return m.on(day).Add(-timeTolerance), m.on(day).Add(timeTolerance)
}

// resolve returns the start and end of the range. A time without a day means its most recent occurrence.
func (r *timeRange) resolve(now time.Time) (from, until time.Time) {
	a := r.ends[0]
	b := r.ends[1]
	day := today(now)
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
