package timeutil

import (
	"errors"
	"math"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
)

var errDurationSyntax = errors.New("expected a duration such as 90s, 15m, 4h, 7d or 1w")

// durationTermPattern matches a number with its unit at the start of a text.
var durationTermPattern = lazyregexp.New(`^([0-9.]+) ?([a-zµ]+) ?`)

// secondsPerUnit maps the units that package time does not know to their length in seconds.
var secondsPerUnit = map[string]int64{
	"second": 1, "min": 60, "minute": 60, "hour": 3600, "d": 86400, "day": 86400, "w": 7 * 86400, "week": 7 * 86400, "y": 365 * 86400, "year": 365 * 86400,
}

// ParseDuration parses a non-negative duration in the configuration, a flag or a search. It accepts any form that the
// commands and the web UI print, such as 1h2m3.5s, 1w, "3 days" or "2 h 51 min".
func ParseDuration(text string) (time.Duration, error) {
	var total time.Duration
	afterDays := false
	for {
		if total == 0 || afterDays {
			if d, err := time.ParseDuration(text); err == nil && d >= 0 && d <= math.MaxInt64-total {
				return total + d, nil
			}
		}
		m := durationTermPattern.FindStringSubmatch(text)
		if m == nil {
			return 0, errDurationSyntax
		}
		unit := "s"
		factor, known := secondsPerUnit[strings.TrimSuffix(m[2], "s")]
		if !known {
			unit = m[2]
			factor = 1
		}
		d, err := time.ParseDuration(m[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/time.Duration(factor) {
			return 0, errDurationSyntax
		}
		total += d * time.Duration(factor)
		afterDays = m[2] == "d"
		text = text[len(m[0]):]
		if text == "" {
			return total, nil
		}
	}
}
