package syntax

import (
	"slices"
	"strings"
	"time"
	"unicode"
)

// timeRange holds the moments before and after the ".." of a range.
type timeRange struct {
	ends    [2]timeSpec
	isRange bool
}

// add extends the range with one more word. If the word does not fit, it returns false and changes nothing.
func (r *timeRange) add(text string, now time.Time) bool {
	next := *r
	for i, piece := range strings.Split(text, "..") {
		if i > 0 && next.isRange {
			return false
		}
		next.isRange = next.isRange || i > 0
		if piece == "" {
			continue
		}
		side := &next.ends[0]
		if next.isRange {
			side = &next.ends[1]
		}
		m, ok := parseMoment(piece, now)
		if !ok || (m.hasDay() && side.hasDay()) || (m.hasTimeOfDay() && side.hasTimeOfDay()) {
			return false
		}
		if side.hasDay() {
			m.day = side.day
		} else if side.hasTimeOfDay() {
			m.timeOfDay = side.timeOfDay
			m.precision = side.precision
		}
		*side = m
	}
	*r = next
	return true
}

// parseTimeTerm parses a time or time range, which may span several words: "12-16 14:00..15:00". It returns
// the number of words consumed, which is 0 if list does not start with a time.
func parseTimeTerm(list []token, now time.Time) (t Term, consumed int, err error) {
	s, consumed := parseRange(list, now)
	if s.ends[0].precision == 0 && s.ends[1].precision == 0 {
		return t, 0, nil
	}
	local := now.Location()
	if consumed < len(list) && list[consumed].isBare() && (s.ends[0].hasTimeOfDay() || s.ends[1].hasTimeOfDay()) {
		suffix := list[consumed].signedText()
		if zone := zoneNamed(suffix, now); zone != nil {
			now = now.In(zone)
			s, _ = parseRange(list, now)
			consumed++
		} else if !list[consumed].negated && slices.Contains(clockSuffixes, digitPattern(suffix)) {
			return t, consumed, syntaxErrorf("invalid time %q: use the 24-hour clock in your time zone or in UTC, as in 15:30 or 15:30 UTC",
				joinWords(list[:consumed+1]))
		}
	}
	t.Kind = Accepted
	if s.isRange {
		t.From, t.Until = s.resolve(now)
	} else {
		t.From, t.Until = s.ends[0].window(now)
	}
	if !t.From.IsZero() && !t.Until.IsZero() && !t.From.Before(t.Until) {
		return t, consumed, syntaxErrorf("the time range ends before it begins")
	}
	for _, end := range []*time.Time{&t.From, &t.Until} {
		if !end.IsZero() {
			*end = end.In(local)
		}
	}
	return t, consumed, nil
}

// parseRange reads as many words as fit into a range, and returns their number.
func parseRange(list []token, now time.Time) (r timeRange, consumed int) {
	var bare []string
	for i, w := range list {
		if !w.isBare() || (i > 0 && w.negated) {
			break
		}
		bare = append(bare, w.text)
	}
	for len(bare) > 0 {
		next := replaceMonthName(bare)
		if !r.add(next[0], now) {
			break
		}
		consumed += len(bare) - len(next) + 1
		bare = next[1:]
	}
	return r, consumed
}

// clockSuffixes lists the words that change the meaning of the time of day before them, in the form of digitPattern.
var clockSuffixes = []string{
	"am", "pm", "z", "utc", "gmt", "cet", "cest", "eet", "eest", "est", "edt", "cst", "cdt", "mst", "mdt", "pst", "pdt",
	"bst", "ist", "jst", "kst", "msk", "aest", "aedt", "nzst", "nzdt", "+00", "+00:00", "+0000", "-00:00",
}

// digitPattern returns text in lowercase, with each digit replaced by 0.
func digitPattern(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return '0'
		}
		return unicode.ToLower(r)
	}, text)
}

// looksLikeTimeOfDay reports whether a word is meant as a time of day, whether or not it is a valid one.
func looksLikeTimeOfDay(text string) bool {
	rest, hasHour := strings.CutPrefix(digitPattern(text), "0")
	rest = strings.TrimPrefix(rest, "0")
	return hasHour && (strings.HasPrefix(rest, ":0") || slices.Contains([]string{".00", "h00", "am", "pm"}, rest))
}

// parseTimeLimit parses a "since:" or "until:" term, and returns it with the number of words consumed. Words that
// continue the time belong to it even if they make it invalid, because as terms they would silently narrow the search.
func parseTimeLimit(list []token, now time.Time) (t Term, consumed int, err error) {
	limit := list[0]
	consumed = 1
	for n := 1; limit.text != "" && n < len(list) && list[n].isBare(); n++ {
		_, _, invalid := ParseTime(joinWords(list[:n+1]), now)
		if invalid == nil || continuesTime(joinWords(list[:n]), list[n].signedText(), now) {
			consumed = n + 1
		}
	}
	limit.text = joinWords(list[:consumed])
	t, err = parseKeyed(limit, now)
	return t, consumed, err
}

// continuesTime reports whether next is meant as a part of the day or time of day in text.
func continuesTime(text, next string, now time.Time) bool {
	m, ok := parseDayAndTime(text, now)
	if !ok {
		return false
	}
	if !m.hasTimeOfDay() {
		return looksLikeTimeOfDay(next)
	}
	return slices.Contains(clockSuffixes, digitPattern(next))
}

// parseDayAndTime parses a day, a time of day, or both in either order.
func parseDayAndTime(text string, now time.Time) (timeSpec, bool) {
	parts := replaceMonthName(strings.Fields(text))
	if m, ok := parseMoment(strings.Join(parts, "T"), now); ok { // RFC 3339, section 5.6, allows a space
		return m, true
	}
	var r timeRange
	for _, part := range parts {
		if !r.add(part, now) {
			return timeSpec{}, false
		}
	}
	return r.ends[0], len(parts) > 0 && !r.isRange
}

// window returns the acceptance times that m matches on its own: the whole day, or timeTolerance around a time
// of day.
func (m timeSpec) window(now time.Time) (from, until time.Time) {
	day := startOfDay(now)
	if !m.hasTimeOfDay() {
		return m.timeOnDay(day), m.end(day)
	}
	if !m.hasDay() && m.timeOnDay(day).Add(-timeTolerance).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	return m.timeOnDay(day).Add(-timeTolerance), m.timeOnDay(day).Add(timeTolerance)
}

// resolve returns the start and end of the range. A time without a day means its most recent occurrence.
func (r *timeRange) resolve(now time.Time) (from, until time.Time) {
	a := r.ends[0]
	b := r.ends[1]
	day := startOfDay(now)
	begin := a
	if a.precision == 0 { // a precision of 0 means that this end of the range is open
		begin = b
	}
	if !begin.hasDay() && begin.timeOnDay(day).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	if a.hasDay() {
		day = a.day
	}
	if a.precision != 0 {
		from = a.timeOnDay(day)
	}
	if b.precision == 0 {
		return from, until
	}
	until = b.end(day)
	if !b.hasDay() && !until.After(from) { // past midnight
		until = b.end(day.AddDate(0, 0, 1))
	}
	return from, until
}
