package retry

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// Step is one phase of a retry schedule.
type Step struct {
	// Letter is 'F' (fixed interval), 'G' (the interval grows by Factor with each attempt) or 'H' (random,
	// between Interval and the next interval of G).
	Letter byte
	// Cutoff is the end of the step, counted from the first failure.
	Cutoff   time.Duration
	Interval time.Duration
	// Factor is at least 1; 1 for 'F'.
	Factor float64
}

// ParseStep parses "F 2h 15m", "G 16h 1h 1.5" or "H 16h 1h 1.5". Durations use the units s, m, h, d and w, as
// in "1d12h".
func ParseStep(s string) (Step, error) {
	fields := strings.Fields(strings.ReplaceAll(s, ",", " "))
	fieldCounts := map[string]int{"F": 3, "G": 4, "H": 4}
	if len(fields) == 0 || fieldCounts[fields[0]] == 0 {
		return Step{}, fmt.Errorf(`retry step %q: expected "F cutoff interval", "G cutoff interval factor" or "H cutoff interval factor"`, s)
	}
	if len(fields) != fieldCounts[fields[0]] {
		return Step{}, fmt.Errorf("retry step %q: expected %d values after %s, as in %s", s, fieldCounts[fields[0]]-1, fields[0], exampleSteps[fields[0]])
	}
	step := Step{Letter: fields[0][0], Factor: 1}
	var err error
	step.Cutoff, err = parseDuration(fields[1])
	if err != nil {
		return Step{}, fmt.Errorf("retry step %q: cutoff: %w", s, err)
	}
	step.Interval, err = parseDuration(fields[2])
	if err != nil {
		return Step{}, fmt.Errorf("retry step %q: interval: %w", s, err)
	}
	if step.Letter != 'F' {
		step.Factor, err = strconv.ParseFloat(fields[3], 64)
		if err != nil {
			return Step{}, fmt.Errorf("retry step %q: factor: expected a number, such as 1.5", s)
		}
	}
	if err := step.validate(); err != nil {
		return Step{}, fmt.Errorf("retry step %q: %w", s, err)
	}
	return step, nil
}

var exampleSteps = map[string]string{"F": "F 2h 15m", "G": "G 16h 1h 1.5", "H": "H 16h 1h 1.5"}

// validate checks that the step's type, interval, cutoff and factor are in range.
func (s Step) validate() error {
	switch {
	case s.Letter != 'F' && s.Letter != 'G' && s.Letter != 'H':
		return fmt.Errorf("invalid step type %q; expected F, G or H", s.Letter)
	case s.Interval < time.Second:
		return fmt.Errorf("interval %v is too short; the minimum is 1s", s.Interval)
	case s.Cutoff <= 0:
		return fmt.Errorf("the cutoff must be greater than zero")
	case !(s.Factor >= 1 && s.Factor <= 100):
		return fmt.Errorf("factor %v must be between 1 and 100", s.Factor)
	}
	return nil
}

// String returns the step in the syntax of ParseStep.
func (s Step) String() string {
	text := fmt.Sprintf("%c %s %s", s.Letter, formatDuration(s.Cutoff), formatDuration(s.Interval))
	if s.Letter != 'F' {
		text += " " + strconv.FormatFloat(s.Factor, 'g', -1, 64)
	}
	return text
}

// interval returns the wait before the next attempt, given the time since the step began.
func (s Step) interval(since time.Duration, random func(n int64) int64) time.Duration {
	if s.Letter == 'F' {
		return s.Interval
	}
	planned := s.geometricInterval(since)
	if s.Letter == 'G' {
		return planned
	}
	widest := s.clampInterval(float64(planned) * s.Factor)
	return s.Interval + time.Duration(random(int64(widest-s.Interval)+1))
}

// geometricInterval returns the interval of a G step at the given time into the step. The interval i·fᵏ starts
// after i·(fᵏ−1)/(f−1).
func (s Step) geometricInterval(since time.Duration) time.Duration {
	if s.Factor == 1 {
		return s.Interval
	}
	// Allow a second for rounding, so that an attempt made on schedule counts toward the interval that it
	// starts.
	x := float64(max(since, 0)+time.Second) / float64(s.Interval)
	k := math.Floor(math.Log1p(x*(s.Factor-1)) / math.Log(s.Factor))
	return s.clampInterval(float64(s.Interval) * math.Pow(s.Factor, k))
}

// clampInterval limits interval to the range from s.Interval to s.Cutoff.
func (s Step) clampInterval(interval float64) time.Duration {
	return max(s.Interval, time.Duration(min(interval, float64(s.Cutoff))))
}

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// maxDuration keeps sums of durations from overflowing.
const maxDuration = 520 * week

// parseDuration parses a duration of whole seconds, up to maxDuration.
func parseDuration(s string) (time.Duration, error) {
	d, err := timeutil.ParseDuration(s)
	if err != nil || d%time.Second != 0 {
		return 0, fmt.Errorf("invalid duration %q; examples are 15m, 4h and 1d12h", s)
	}
	if d > maxDuration {
		return 0, fmt.Errorf("%q is longer than ten years", s)
	}
	return d, nil
}

// formatDuration formats d in days, hours, minutes and seconds, such as "1d12h".
func formatDuration(d time.Duration) string {
	var text strings.Builder
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{day, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}} {
		if n := d / unit.size; n > 0 {
			text.WriteString(strconv.FormatInt(int64(n), 10) + unit.name)
			d -= n * unit.size
		}
	}
	return text.String()
}
