package retry

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// Rule is a retry schedule for matching recipients and errors.
type Rule struct {
	Name string
	// If is nil or a condition over sender and rcpt.
	If *policy.Condition
	// Errors lists the errors that the rule applies to; empty means all.
	Errors []Pattern
	// Steps have ascending cutoffs. Without steps, the first failure is final.
	Steps []Step
	// Warnings is the rule's delay warning schedule; nil uses the global one.
	Warnings Warnings
}

// Options are the settings common to all rules. Zero values select the defaults.
type Options struct {
	// AnySender tracks failures of a recipient address across all senders, instead of per sender.
	AnySender bool
	// TryAfterCutoff gives every message one attempt at hosts that have been failing past the last cutoff.
	// Otherwise there is one probe per interval for all messages (Exim's delay_after_cutoff, also the default
	// there).
	TryAfterCutoff bool
	// PerMessage counts the retry time of a recipient from its own first failure. Earlier failures of its host or
	// address then only select the interval.
	PerMessage bool
	// FailureTTL is how long a failure is kept without an update. The default is 7 days.
	FailureTTL time.Duration
	// MaxInterval caps the retry interval. The default is 24 hours.
	MaxInterval time.Duration
	// Random returns a number in [0, n); nil means math/rand/v2.
	Random func(n int64) int64
}

// Rules is an ordered list of retry rules, of which the first match applies. If none matches or a condition
// fails to evaluate, the schedule is F 2h 15m, G 16h 1h 1.5, F 4d 6h. It is safe for concurrent use.
type Rules struct {
	rules []Rule
	o     Options
}

// defaultSteps is the schedule if no rule matches.
var defaultSteps = []Step{
	{'F', 2 * time.Hour, 15 * time.Minute, 1},
	{'G', 16 * time.Hour, time.Hour, 1.5},
	{'F', 4 * day, 6 * time.Hour, 1},
}

// New validates rules and returns them as Rules, with defaults applied to o.
func New(rules []Rule, o Options) (*Rules, error) {
	if o.Random == nil {
		o.Random = rand.Int64N
	}
	if o.MaxInterval == 0 {
		o.MaxInterval = day
	}
	if o.FailureTTL == 0 {
		o.FailureTTL = week
	}
	var errs []error
	for i, rule := range rules {
		if rule.Name == "" {
			errs = append(errs, fmt.Errorf("retry rule %d has no name", i+1))
		}
		var cutoff time.Duration
		for _, step := range rule.Steps {
			if err := step.validate(); err != nil {
				errs = append(errs, fmt.Errorf("retry rule %s: %w", rule.Name, err))
			}
			if step.Cutoff <= cutoff {
				errs = append(errs, fmt.Errorf("retry rule %s: step %q: the cutoff must be later than %s, because cutoffs count from the first failure",
					rule.Name, step, formatDuration(cutoff)))
			}
			cutoff = step.Cutoff
		}
	}
	return &Rules{rules: slices.Clone(rules), o: o}, errors.Join(errs...)
}

// Options returns the options in effect, including defaults.
func (r *Rules) Options() Options { return r.o }

// Error describes a recipient's latest failed attempt, and when its failures began.
type Error struct {
	Recipient, Sender mail.Address
	Kind              event.ErrorKind
	// Reply is the server's reply, or a local error text with Code 0.
	Reply mail.Reply
	// MX is set if the host was found through MX records.
	MX bool
	// MailboxFull is set if Reply reports a full mailbox, and MailboxUnreadFor is how long that has not been read.
	MailboxFull      bool
	MailboxUnreadFor time.Duration
	// Since is when the host, message or address first failed, even if for other mail. It is zero on the first
	// failure.
	Since time.Time
	// FirstFailed is when this recipient first failed. It is zero on the first failure.
	FirstFailed time.Time
	Now         time.Time
}

// Plan is the result of applying the retry rules to an error.
type Plan struct {
	// Rule is the name of the matching rule, or "" for the default schedule.
	Rule  string
	Steps []Step
	// Step is the index of the current step, or len(Steps) after the last.
	Step int
	// Due is the time of the next attempt, or zero if Expired is set.
	Due     time.Time
	Expired bool
	// PastCutoff is set if the host, message or address has been failing beyond the last cutoff, and not only this
	// recipient.
	PastCutoff bool
	// Until is the time from which a failure is final.
	Until time.Time
	// Warnings is the rule's delay warning schedule; nil means the global one.
	Warnings Warnings
}

// ShortestCutoff returns the earliest last cutoff of all rules that have steps, including the default one.
func (r *Rules) ShortestCutoff() time.Duration {
	shortest := defaultSteps[len(defaultSteps)-1].Cutoff
	for i := range r.rules {
		if steps := r.rules[i].Steps; len(steps) > 0 {
			shortest = min(shortest, steps[len(steps)-1].Cutoff)
		}
	}
	return shortest
}

// Plan returns when the recipient is due again, or that it has expired.
//
// The steps count from e.Since. A recipient whose own failures have lasted beyond the last cutoff expires too;
// otherwise it would be retried forever at a host that works for others. With PerMessage, no other recipient expires.
func (r *Rules) Plan(e Error) Plan {
	rule := r.findRule(&e)
	p := Plan{Rule: rule.Name, Steps: rule.Steps, Warnings: rule.Warnings}
	since := orNow(e.Since, e.Now)
	own := orNow(e.FirstFailed, e.Now)
	p.Until = since
	if len(rule.Steps) == 0 {
		p.Expired = true
		return p
	}
	last := rule.Steps[len(rule.Steps)-1].Cutoff
	p.Until = timeutil.Earlier(since, own).Add(last)
	elapsed := max(e.Now.Sub(since), 0)
	if r.o.PerMessage {
		p.Until = own.Add(last)
		elapsed = min(elapsed, last-1) // the last step continues
	}
	p.PastCutoff = elapsed >= last
	var stepStart time.Duration
	for p.Step = 0; p.Step < len(rule.Steps) && elapsed >= rule.Steps[p.Step].Cutoff; p.Step++ {
		stepStart = rule.Steps[p.Step].Cutoff
	}
	if !e.Now.Before(p.Until) {
		p.Expired = true
		p.Step = len(rule.Steps)
		return p
	}
	p.Due = timeutil.Earlier(e.Now.Add(r.interval(rule.Steps[p.Step], elapsed-stepStart)), p.Until)
	return p
}

// NextProbeTime returns the next time to try a host or address that has been failing past the last cutoff: one
// interval of the last step from now.
func (r *Rules) NextProbeTime(e Error) time.Time {
	steps := r.findRule(&e).Steps
	if len(steps) == 0 {
		return e.Now
	}
	last := steps[len(steps)-1]
	stepStart := time.Duration(0)
	if len(steps) > 1 {
		stepStart = steps[len(steps)-2].Cutoff
	}
	elapsed := min(max(e.Now.Sub(orNow(e.Since, e.Now)), 0), last.Cutoff)
	return e.Now.Add(r.interval(last, elapsed-stepStart))
}

// interval returns the retry interval of s at the given time into the step, capped at MaxInterval.
func (r *Rules) interval(s Step, since time.Duration) time.Duration {
	return min(s.interval(since, r.o.Random), r.o.MaxInterval)
}

// findRule returns the first rule that matches e, or the default schedule.
func (r *Rules) findRule(e *Error) *Rule {
	for i := range r.rules {
		switch r.rules[i].match(e).Verdict {
		case RuleMatched:
			return &r.rules[i]
		case RuleFailed:
			return &Rule{Steps: defaultSteps}
		}
	}
	return &Rule{Steps: defaultSteps}
}

// orNow returns t, or now if t is zero.
func orNow(t, now time.Time) time.Time {
	if t.IsZero() {
		return now
	}
	return t
}
