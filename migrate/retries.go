package migrate

import (
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// maxRetryTime is the longest time that a retry step can have.
const maxRetryTime = "520w"

// RetryTime returns the duration that text gives in a retry step, limited to maxRetryTime. text must consist of numbers
// with units, so that it is invalid only if it overflows.
func RetryTime(text string) (limited string, d time.Duration) {
	limit, _ := timeutil.ParseDuration(maxRetryTime) // it is valid
	d, err := timeutil.ParseDuration(text)
	if err != nil || d > limit {
		return maxRetryTime, limit
	}
	return text, d
}

// WithRetrySteps returns the retry rule with a schedule, whose steps have the form "F cutoff interval". Other servers
// skip a step that ends no later than the one before it, and allow an interval of 0, but a node rejects both. Without any
// step, the first failure is final.
func (m Mapping) WithRetrySteps(steps ...string) Mapping {
	valid := []string{}
	var previous time.Duration
	for _, step := range steps {
		fields := strings.Fields(step)
		var cutoff, interval time.Duration
		fields[1], cutoff = RetryTime(fields[1])
		fields[2], interval = RetryTime(fields[2])
		if interval == 0 {
			fields[2] = "1s"
		}
		if cutoff > previous {
			valid = append(valid, strings.Join(fields, " "))
			previous = cutoff
		}
	}
	return append(m, Key{"steps", valid})
}
