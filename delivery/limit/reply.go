package limit

import (
	"regexp"
	"time"

	"quorumta/mail"
)

// Pattern is an adaptive throttling rule. A matching reply applies one of Suspend, Connections, Factor and
// Pool for the duration Duration.
type Pattern struct {
	// Match is applied to the reply as one line: code, enhanced code and text.
	Match    *regexp.Regexp
	Duration time.Duration
	// Suspend pauses all mail to the destination. Connections caps its connections. Factor, below 1, scales
	// its rates and connections. Pool switches its hosts to another source address pool.
	Suspend     bool
	Connections int
	Factor      float64
	Pool        string
}

// MatchPattern returns the first pattern that matches a 4xx or 5xx reply, or nil.
func MatchPattern(patterns []Pattern, r mail.Reply) *Pattern {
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

// Throttling is the adaptive throttling state of a destination: a connection cap, a factor for its limits, a
// replacement pool and the source addresses to avoid. Zero values have no effect.
type Throttling struct {
	Connections int
	Factor      float64
	Pool        string
	Avoid       []string
	// Scale multiplies the limits of a provider profile.
	Scale float64
	// Suspended is set if the key is the site.AddressKey of a suspended destination.
	Suspended bool
}
