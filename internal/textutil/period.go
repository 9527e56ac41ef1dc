package textutil

import (
	"strconv"
	"time"
)

// FormatPeriod returns the period of a rate limit as the configuration writes it, such as "1h".
func FormatPeriod(period time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		suffix string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}} {
		if period%unit.length == 0 {
			return strconv.FormatInt(int64(period/unit.length), 10) + unit.suffix
		}
	}
	return period.String()
}
