package syntax

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// timeTolerance is how far the acceptance time may be from a time of day given on its own.
const timeTolerance = 15 * time.Minute

// weekdayNames lists the day names, starting with the weekdays from Sunday.
var weekdayNames = []string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "today", "yesterday"}

// timeSpec is a day, a time of day, or both, as typed by a user.
type timeSpec struct {
	day       time.Time // midnight, or zero if no day is given
	timeOfDay time.Duration
	// precision is the precision: a day, a minute or a second.
	precision time.Duration
	// instant replaces clock if a UTC offset is given. A time of day occurs twice when daylight saving time ends.
	instant time.Time
}

// hasDay reports whether m includes a day, and hasTimeOfDay whether it includes a time of day.
func (m timeSpec) hasDay() bool       { return !m.day.IsZero() }
func (m timeSpec) hasTimeOfDay() bool { return m.precision != 0 && m.precision < 24*time.Hour }

// timeOnDay returns the time of m, using day if m has no day of its own.
func (m timeSpec) timeOnDay(day time.Time) time.Time {
	if !m.instant.IsZero() {
		return m.instant
	}
	if m.hasDay() {
		day = m.day
	}
	y, mon, d := day.Date()
	// Adding a duration would be wrong on a daylight saving change.
	return time.Date(y, mon, d, 0, 0, int(m.timeOfDay/time.Second), 0, day.Location())
}

// end returns the exclusive upper bound for m: the time itself, or the next midnight if m is only a day.
func (m timeSpec) end(day time.Time) time.Time {
	if m.hasTimeOfDay() {
		return m.timeOnDay(day)
	}
	return m.timeOnDay(day).AddDate(0, 0, 1)
}

// startOfDay returns midnight at the start of now's day, in now's location.
func startOfDay(now time.Time) time.Time {
	y, m, d := now.Date()
	return time.Date(y, m, d, 0, 0, 0, 0, now.Location())
}

// parseDay parses a day such as "wed", "today", "12-16" or "2026-12-16". A weekday or a date without a year
// means its most recent occurrence.
func parseDay(s string, now time.Time) (time.Time, bool) {
	today := startOfDay(now)
	s = strings.ToLower(s)
	for i, name := range weekdayNames {
		if s != name && (i > 6 || s != name[:3]) { // only the seven weekdays can be abbreviated
			continue
		}
		switch name {
		case "today":
			return today, true
		case "yesterday":
			return today.AddDate(0, 0, -1), true
		}
		return today.AddDate(0, 0, -(int(today.Weekday())-i+7)%7), true
	}
	if t, err := time.ParseInLocation("2006-01-02", s, now.Location()); err == nil {
		return t, true
	}
	for year := today.Year(); year > today.Year()-9 && len(s) == len("01-02"); year-- { // 29 February may be up to eight years ago
		t, err := time.ParseInLocation("2006-01-02", strconv.Itoa(year)+"-"+s, now.Location())
		if err == nil && !t.After(today) {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseMoment parses one word: a day, a time of day, or both joined by T.
func parseMoment(s string, now time.Time) (timeSpec, bool) {
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(s)); err == nil {
		t = t.In(now.Location())
		return timeSpec{day: startOfDay(t), precision: time.Second, instant: t}, true
	}
	if day, clock, ok := strings.Cut(strings.ToUpper(s), "T"); ok && clock != "" {
		d, known := parseDay(day, now)
		c, timed := parseMoment(clock, now)
		if known && timed && !c.hasDay() {
			c.day = d
			return c, true
		}
	}
	for layout, unit := range map[string]time.Duration{"15:04": time.Minute, "15:04:05": time.Second} {
		if t, err := time.Parse(layout, s); err == nil {
			h, m, sec := t.Clock()
			return timeSpec{timeOfDay: time.Duration(h*3600+m*60+sec) * time.Second, precision: unit}, true
		}
	}
	day, ok := parseDay(s, now)
	return timeSpec{day: day, precision: 24 * time.Hour}, ok
}

// replaceMonthName rewrites a leading date as mailq and the web UI print it, such as "Sat Jan 2" or "2 January 2027",
// into the form of parseDay.
func replaceMonthName(parts []string) []string {
	for _, layout := range []string{"2 Jan 2006", "2 January 2006", "Mon Jan 2", "Mon 2 Jan", "Jan 2", "2 Jan", "2 January"} {
		n := min(len(strings.Fields(layout)), len(parts))
		if t, err := time.Parse(layout, strings.Join(parts[:n], " ")); err == nil {
			return slices.Concat([]string{strings.TrimPrefix(t.Format(time.DateOnly), "0000-")}, parts[n:])
		}
	}
	return parts
}

// zoneNamed returns the zone for UTC or for an abbreviation that now's location uses during the year. It returns nil
// for other names, because abbreviations are ambiguous.
func zoneNamed(name string, now time.Time) *time.Location {
	if slices.Contains([]string{"utc", "gmt", "z"}, strings.ToLower(name)) {
		return time.UTC
	}
	for months := range 12 {
		if abbreviation, offset := now.AddDate(0, -months, 0).Zone(); name != "" && name == abbreviation {
			return time.FixedZone(abbreviation, offset)
		}
	}
	return nil
}

// cutZone splits text into a time and the zone in its last word, which defaults to now's location.
func cutZone(text string, now time.Time) (string, *time.Location) {
	if space := strings.LastIndexByte(text, ' '); space > 0 {
		if zone := zoneNamed(text[space+1:], now); zone != nil {
			return text[:space], zone
		}
	}
	return text, now.Location()
}

// ParseTime parses the value of "since:" or "until:": an age such as "2d", a day, a time of day, or a day and a
// time. It returns the start and the exclusive end of that period, which differ only for a day.
func ParseTime(text string, now time.Time) (from, until time.Time, err error) {
	if strings.EqualFold(text, "now") {
		return now, now, nil
	}
	if age, err := timeutil.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && text != "0" {
		return now.Add(-age), now.Add(-age), nil
	}
	if strings.TrimSpace(text) == "" {
		return from, until, syntaxErrorf("a time is missing: use an age (2d), a time of day (9:30) or a day (wed)")
	}
	local := now.Location()
	moment, zone := cutZone(text, now)
	now = now.In(zone)
	m, ok := parseDayAndTime(moment, now)
	if !ok {
		return from, until, syntaxErrorf("invalid time %q: use an age (2d, 90m), a time of day (9:30), a day (wed, 12-16, 2026-12-16), or a day and time (2026-12-16T9:30, 2026-12-16 9:30 UTC)", text)
	}
	day := startOfDay(now)
	if !m.hasDay() && m.timeOnDay(day).After(now) {
		day = day.AddDate(0, 0, -1)
	}
	return m.timeOnDay(day).In(local), m.end(day).In(local), nil
}

// syntaxErrorf returns an error for invalid search input.
func syntaxErrorf(format string, args ...any) error { return fmt.Errorf(format, args...) }
