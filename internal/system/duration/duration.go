// Package duration parses the durations in command lines and searches.
package duration

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var errSyntax = errors.New("expected a duration such as 90s, 15m, 4h, 7d or 1w")

// amount matches a number with its unit at the start of a text.
var amount = regexp.MustCompile(`^([0-9.]+) ?([a-zµ]+) ?`)

// seconds maps the units that package time does not know to their length in seconds.
var seconds = map[string]int64{"second": 1, "min": 60, "minute": 60, "hour": 3600, "d": 86400, "day": 86400, "w": 7 * 86400, "week": 7 * 86400}

// Parse parses a non-negative duration in any form that the commands and the web UI print, such as 1h2m3.5s, 1w,
// "3 days" or "2 h 51 min".
func Parse(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return d, nil
	}
	var total time.Duration
	for {
		m := amount.FindStringSubmatch(text)
		if m == nil {
			return 0, errSyntax
		}
		unit := "s"
		factor, known := seconds[strings.TrimSuffix(m[2], "s")]
		if !known {
			unit = m[2]
			factor = 1
		}
		d, err := time.ParseDuration(m[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/time.Duration(factor) {
			return 0, errSyntax
		}
		total += d * time.Duration(factor)
		text = text[len(m[0]):]
		if text == "" {
			return total, nil
		}
	}
}
