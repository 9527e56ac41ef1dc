package presenter

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
)

// Clock formats times relative to Now, in the user's time zone.
type Clock struct {
	Now  time.Time
	Zone *time.Location
}

// At formats t briefly: "9:31", "Wed 9:31" or "10 Dec 9:31".
func (c Clock) At(t time.Time) string { return c.dayPrefix(t) + c.timeOfDay(t) }

// timestampPattern matches a time in the text of an alert, note or audit record, with the word before it.
var timestampPattern = lazyregexp.New(`(\S+) (\d{4}-\d\d-\d\d[T ][\d:.]+(?:Z|[+-]\d\d:\d\d| UTC))`)

// Localize replaces the timestamps in a node's text with the form of At. It leaves the values of flags alone.
func (c Clock) Localize(text string) string {
	return timestampPattern.ReplaceAllStringFunc(text, func(found string) string {
		word, stamp, _ := strings.Cut(found, " ")
		for _, layout := range []string{time.RFC3339, "2006-01-02 15:04 MST", "2006-01-02 15:04:05 MST"} {
			t, err := time.Parse(layout, stamp)
			switch {
			case err != nil || strings.HasPrefix(word, "--"):
				continue
			case word == "at" || word == "on":
				return c.In(t)
			}
			return word + " " + c.At(t)
		}
		return found
	})
}

// In formats t for use in a sentence: "at 9:31" or "on Wednesday at 9:31".
func (c Clock) In(t time.Time) string { return c.withDay(t, "at ") }

// Since formats a start time for use in a sentence: "since 9:31" or "since Wednesday, 9:31".
func (c Clock) Since(t time.Time) string {
	switch day := c.daysFromToday(t); {
	case day == 0:
		return "since " + c.timeOfDay(t)
	case day == -1:
		return "since yesterday, " + c.timeOfDay(t)
	case day < 0 && day > -7:
		return "since " + t.In(c.Zone).Format("Monday, ") + c.timeOfDay(t)
	}
	return "since " + c.date(t) + ", " + c.timeOfDay(t)
}

// withDay formats t as its day, if that is not today, followed by the preposition at and the time.
func (c Clock) withDay(t time.Time, at string) string {
	switch day := c.daysFromToday(t); {
	case day == 0:
		return at + c.timeOfDay(t)
	case day == -1:
		return "yesterday " + at + c.timeOfDay(t)
	case day == 1:
		return "tomorrow " + at + c.timeOfDay(t)
	case day > -7 && day < 7:
		return "on " + t.In(c.Zone).Format("Monday ") + at + c.timeOfDay(t)
	}
	return "on " + c.date(t) + " " + at + c.timeOfDay(t)
}

// WithSeconds formats the time of day with seconds.
func (c Clock) WithSeconds(t time.Time) string {
	return c.timeOfDay(t) + t.In(c.Zone).Format(":05")
}

// timeOfDay formats t as hours and minutes.
func (c Clock) timeOfDay(t time.Time) string {
	return strings.TrimPrefix(t.In(c.Zone).Format("15:04"), "0")
}

// date formats the day of t as "2 Jan", with the year unless it is the current one.
func (c Clock) date(t time.Time) string {
	return strings.TrimSuffix(t.In(c.Zone).Format("2 Jan 2006"), c.Now.In(c.Zone).Format(" 2006"))
}

// dayPrefix returns the weekday or date of t followed by a space, or "" for today.
func (c Clock) dayPrefix(t time.Time) string {
	local := t.In(c.Zone)
	switch d := c.daysFromToday(t); {
	case d == 0:
		return ""
	case d > -7 && d < 7:
		return local.Format("Mon ")
	}
	return c.date(t) + " "
}

// daysFromToday returns the number of calendar days from today to t, negative for the past.
func (c Clock) daysFromToday(t time.Time) int {
	midnight := func(t time.Time) time.Time {
		y, m, d := t.In(c.Zone).Date()
		return time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	}
	return int(midnight(t).Sub(midnight(c.Now)) / (24 * time.Hour))
}

// Day formats the date of t for a heading: "Today, 17 Dec".
func (c Clock) Day(t time.Time) string {
	local := t.In(c.Zone)
	switch c.daysFromToday(t) {
	case 0:
		return local.Format("Today, 2 Jan")
	case -1:
		return local.Format("Yesterday, 2 Jan")
	}
	return local.Format("Monday, 2 Jan 2006")
}

// ZoneNote returns a sentence that names the time zone: "Times are in Berlin time, UTC+1."
func (c Clock) ZoneNote() string {
	name := c.Zone.String()
	if _, last, ok := strings.CutLast(name, "/"); ok {
		name = last
	}
	offset := c.Now.In(c.Zone).Format("-07:00")
	offset = strings.TrimSuffix(offset, ":00")
	offset = offset[:1] + strings.TrimPrefix(offset[1:], "0")
	if name == "UTC" || name == "Local" || name == "" {
		if offset == "+0" {
			return "Times are in UTC."
		}
		return "Times are in UTC" + offset + "."
	}
	return "Times are in " + strings.ReplaceAll(name, "_", " ") + " time, UTC" + offset + "."
}

// Ago formats the time elapsed since t, such as "2 h 51 min".
func (c Clock) Ago(t time.Time) string { return FormatDuration(c.Now.Sub(t)) }

// FormatDuration formats a duration in at most two units.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", max(0, d.Seconds())), ".0") + " s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 24*time.Hour:
		return formatTwoUnits(int(d.Hours()), "h", int(d.Minutes())%60, "min")
	}
	return formatTwoUnits(int(d.Hours())/24, "d", int(d.Hours())%24, "h")
}

// formatTwoUnits formats two amounts with their units, omitting the second if it is zero.
func formatTwoUnits(a int, ua string, b int, ub string) string {
	if b == 0 {
		return fmt.Sprintf("%d %s", a, ua)
	}
	return fmt.Sprintf("%d %s %d %s", a, ua, b, ub)
}

// FormatCount formats n with thousands separators: "1,204".
func FormatCount(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Plural formats n with a singular or plural noun: "1 message", "1,204 messages".
func Plural(n uint64, one, plural string) string {
	if n == 1 {
		return "1 " + one
	}
	return FormatCount(n) + " " + plural
}

// FormatMessageCount formats n as a number of messages.
func FormatMessageCount(n uint64) string { return Plural(n, "message", "messages") }

// FormatSize formats a size in bytes with a decimal unit: "18 KB".
func FormatSize(n int64) string {
	units := []string{"B", "KB", "MB", "GB", "TB"}
	v := float64(n)
	i := 0
	for v >= 1000 && i < len(units)-1 {
		v = v / 1000
		i++
	}
	if v < 10 && i > 0 && v != float64(int(v)) {
		return fmt.Sprintf("%.1f %s", v, units[i])
	}
	return fmt.Sprintf("%.0f %s", v, units[i])
}
