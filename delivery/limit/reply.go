package limit

import (
	"regexp"
	"time"

	"quorumta/mail"
)

// Pattern says what follows from a server's answer: one of Suspend, Connections,
// Factor and Pool, for a time.
type Pattern struct {
	// Match is tried on the reply as one line: code, enhanced code, text.
	Match *regexp.Regexp
	For   time.Duration
	// Suspend has all mail of the site wait; Connections is the most that it
	// gets; Factor, below 1, is what rates and connections are multiplied with; Pool
	// is what mail for the site's hosts leaves from instead.
	Suspend     bool
	Connections int
	Factor      float64
	Pool        string
}

// Heard is the first pattern that a reply matches; nil: none does. A positive
// reply matches none.
func Heard(patterns []Pattern, r mail.Reply) *Pattern {
	if r.Code < 400 {
		return nil
	}
	line := r.String()
	for i := range patterns {
		if patterns[i].Match.MatchString(line) {
			return &patterns[i]
		}
	}
	return nil
}

// Learnt is what was learnt of a site from such answers: the most connections that
// it takes, and the part of what it is allowed; of a place, the pool that its mail
// leaves from, and the addresses that it avoids. 0 and "": nothing of that.
type Learnt struct {
	Connections int
	Factor      float64
	Pool        string
	Avoid       []string
	// Scale is what the limits of a provider's site are multiplied with.
	Scale float64
}
