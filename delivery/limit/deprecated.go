package limit

import (
	"time"

	"quorumta/mail"
)

// Pace is the former name of RateLimiter.
//
// Deprecated: Use [RateLimiter].
type Pace = RateLimiter

// Heard is the former name of MatchPattern.
//
// Deprecated: Use [MatchPattern].
func Heard(patterns []Pattern, r mail.Reply) *Pattern { return MatchPattern(patterns, r) }

// Return is the former name of Release.
//
// Deprecated: Use [RateLimiter.Release].
func (p *RateLimiter) Return(r *Rule, recipients int) { p.Release(r, recipients) }

// Take is the former name of Reserve.
//
// Deprecated: Use [RateLimiter.Reserve].
func (p *RateLimiter) Take(r *Rule, part NodeShare, recipients int, now time.Time, maxWait time.Duration) (time.Duration, bool) {
	return p.Reserve(r, part, recipients, now, maxWait)
}

// Eased is the former name of Throttled.
//
// Deprecated: Use [Rule.Throttled].
func (r Rule) Eased(connections int, factor float64, usual int) *Rule {
	return r.Throttled(connections, factor, usual)
}

// Rated is the former name of HasRateLimit.
//
// Deprecated: Use [Rule.HasRateLimit].
func (r *Rule) Rated() bool { return r.HasRateLimit() }

// Words is the former name of Describe.
//
// Deprecated: Use [Rule.Describe].
func (r *Rule) Words() (words []string) { return r.Describe() }

// Place is the former name of Destination.
//
// Deprecated: Use [Destination].
type Place = Destination

// Learnt is the former name of Throttling.
//
// Deprecated: Use [Throttling].
type Learnt = Throttling

// Part is the former name of NodeShare.
//
// Deprecated: Use [NodeShare].
type Part = NodeShare
