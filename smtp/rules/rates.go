package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// MERGED(rates) applies rate limits to inbound mail, keyed by login, sender, client or any other template.
// Time windows are counted cluster-wide by Counters, and open connections per node. A Table is read-only after
// construction and safe for concurrent use.

// Quantity is a quantity that a rate can limit.
type Quantity string

// The quantities.
const (
	Messages     Quantity = "messages"
	Recipients   Quantity = "recipients"
	Bytes        Quantity = "bytes"
	Connections  Quantity = "connections"
	FailedLogins Quantity = "failed_logins"
	// Failures counts recipients that next hops reject. Its limit is a percentage of TriedRecipients, which is counted
	// alongside it and has no limit.
	Failures        Quantity = "failures"
	TriedRecipients Quantity = "recipients_tried"
)

// Rate is one entry of the rates section of the configuration.
type Rate struct {
	Name string
	// If selects the mail to count; nil means all.
	If *policy.Condition
	// Per computes the key. Each key has its own count, and the empty key is unlimited.
	Per    *policy.Template
	Limits []RateLimit
	// Do is the verdict above a limit (default defer). Reply overrides the default reply, and Words computes
	// its text.
	Do    policy.Verdict
	Reply mail.Reply
	Words *policy.Template
	// Try only logs the verdict. Skip ignores the rate if it fails.
	Try, Skip bool
}

// RateLimit limits one quantity. The bound may depend on the mail.
type RateLimit struct {
	What Quantity
	Of   func(*policy.Input) (RateBound, error)
}

// RateBound allows Most per time window Per, or concurrently if Per is 0. A negative Most is unlimited. For
// Failures, Most is a percentage that applies after Least attempts.
type RateBound struct {
	Most  int64
	Per   time.Duration
	Least int64
}

// RateCount is the state of a counter after an update.
type RateCount struct {
	Used int64
	Over bool
	Fits time.Time
}

// RateCounters provides cluster-wide counters. Calls return promptly even if a node is unresponsive.
type RateCounters interface {
	// Add adds n to a key unless that would exceed most within the window per. With n = 0 it reports whether
	// one more would fit. A negative n decrements, and a negative most is unlimited.
	Add(ctx context.Context, set, key string, n int64, per time.Duration, maximum int64) (RateCount, error)
}

// RateTable holds all rates. A nil RateTable has none.
type RateTable struct {
	Rates    []Rate
	Counters RateCounters
	// Open is shared across reloads, since connections outlive the table.
	Open *ConnectionCounter
}

// counterSetName returns the name of the counter set for a rate and a quantity.
func counterSetName(rate string, unit Quantity) string { return rate + "." + string(unit) }

// RateReceipt lists the increments made, so that Correct can correct them.
type RateReceipt []rateIncrement

type rateIncrement struct {
	set, key string
	n        int64
	per      time.Duration
}

// Count adds n of what to every matching rate. If a limit is exceeded, it rolls back and returns that rate's
// decision. An error is a temporary failure.
func (t *RateTable) Count(ctx context.Context, unit Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, []LogEntry, error) {
	var done RateReceipt
	var notes []LogEntry
	for i := range t.rates() {
		r := &t.Rates[i]
		d, x, err := t.countRate(ctx, r, unit, n, f)
		switch {
		case err != nil && r.Skip && !policy.IsNotRecorded(err):
			notes = append(notes, LogEntry{Rule: r.Name, Err: err})
		case err != nil:
			t.Correct(ctx, done, 0)
			return d, nil, notes, fmt.Errorf("rate limit %s: %w", r.Name, err)
		case d.Do == "":
			done = append(done, x...)
		case r.Try:
			notes = append(notes, LogEntry{Rule: r.Name, Would: d})
		default:
			t.Correct(ctx, done, 0)
			return d, nil, notes, nil
		}
	}
	return policy.Decision{}, done, notes, nil
}

// CountMessage checks the failure limits, then counts one message and its size. The receipt covers the size and is
// for CorrectSize.
func (t *RateTable) CountMessage(ctx context.Context, size int64, f *policy.Input) (d policy.Decision, receipt RateReceipt, notes []LogEntry, err error) {
	for _, x := range []struct {
		Quantity
		n int64
	}{{Failures, 0}, {Messages, 1}, {Bytes, size}} {
		var more []LogEntry
		d, receipt, more, err = t.Count(ctx, x.Quantity, x.n, f)
		notes = append(notes, more...)
		if err != nil || d.Do != "" {
			return d, nil, notes, err
		}
	}
	return d, receipt, notes, nil
}

// CorrectSize corrects the counted size of a message to its actual size, or to zero if it was not accepted.
func (t *RateTable) CorrectSize(ctx context.Context, r RateReceipt, accepted bool, size int64) {
	if !accepted {
		size = 0
	}
	t.Correct(ctx, r, size)
}

// HasLimit reports whether any rate limits unit.
func (t *RateTable) HasLimit(unit Quantity) bool {
	return slices.ContainsFunc(t.rates(), func(r Rate) bool {
		return slices.ContainsFunc(r.Limits, func(l RateLimit) bool { return l.What == unit })
	})
}

// rates returns t.Rates, or nil if t is nil.
func (t *RateTable) rates() []Rate {
	if t == nil {
		return nil
	}
	return t.Rates
}

// counterLimit is a RateBound together with the counter that it applies to.
type counterLimit struct {
	set, key string
	RateBound
}

// limitFor returns the rate's limit on what for the mail in f. ok is false if none applies.
func (r *Rate) limitFor(unit Quantity, f *policy.Input) (x counterLimit, ok bool, err error) {
	for _, l := range r.Limits {
		if l.What != unit || f.Resubmitted {
			continue
		}
		if matches, err := r.If.Eval(f); err != nil || !matches {
			return x, false, err
		}
		f = normalizeForCounting(f)
		x.set = counterSetName(r.Name, unit)
		x.key, err = r.Per.Eval(f)
		if err != nil || (x.key == "" && r.Per != nil) {
			return x, false, err
		}
		x.RateBound, err = l.Of(f)
		if err != nil {
			return x, false, fmt.Errorf("%s: %w", unit, err)
		}
		return x, true, nil
	}
	return x, false, nil
}

// countRate counts against a single rate and returns its decision.
func (t *RateTable) countRate(ctx context.Context, r *Rate, unit Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, error) {
	x, ok, err := r.limitFor(unit, f)
	if err != nil || !ok {
		return policy.Decision{}, nil, err
	}
	if unit == Failures {
		if exceeded, err := t.failureRateExceeded(ctx, r, x); err != nil || !exceeded {
			return policy.Decision{}, nil, err
		}
		d, err := r.exceededDecision(unit, f)
		return d, nil, err
	}
	counts := rateIncrement{x.set, x.key, n, x.Per}
	count, err := t.add(ctx, counts, x.Most)
	if err != nil || !count.Over {
		return policy.Decision{}, RateReceipt{counts}, err
	}
	d, err := r.exceededDecision(unit, f)
	return d, nil, err
}

// exceededDecision returns the decision for mail that exceeds the rate's limit.
func (r *Rate) exceededDecision(unit Quantity, f *policy.Input) (d policy.Decision, err error) {
	d = policy.Decision{Rule: r.Name, Do: r.Do, Reply: r.Reply, Limited: true}
	if d.Do == "" {
		d.Do = policy.Defer
	}
	if r.Words != nil {
		d.Reply.Text, err = r.Words.Reply(f)
		if err != nil {
			return d, fmt.Errorf("reply: %w", err)
		}
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = defaultRateReply(d.Do, unit)
	}
	return d, nil
}

// defaultRateReply returns the reply for an exceeded limit if the rate configures none.
func defaultRateReply(do policy.Verdict, unit Quantity) mail.Reply {
	text := map[Quantity]string{
		Messages: "Message rate limit exceeded", Recipients: "Recipient rate limit exceeded", Bytes: "Data rate limit exceeded",
		Connections: "Connection rate limit exceeded", FailedLogins: "Too many failed login attempts",
		Failures: "Too many of your recent messages have failed",
	}[unit]
	switch do {
	case policy.Defer:
		return mail.Reply{Code: 450, Enhanced: "4.7.1", Text: text + ", try again later"}
	case policy.Reject:
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: text}
	}
	return mail.Reply{}
}

// Record adds n of what to every matching rate without enforcing limits.
func (t *RateTable) Record(ctx context.Context, unit Quantity, n int64, f *policy.Input) error {
	var errs []error
	for i := range t.rates() {
		r := &t.Rates[i]
		x, ok, err := r.limitFor(unit, f)
		if err == nil && ok {
			_, err = t.add(ctx, rateIncrement{x.set, x.key, n, x.Per}, -1)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rate limit %s: %w", r.Name, err))
		}
	}
	return errors.Join(errs...)
}

// Correct corrects each increment in r to n. If ctx ends first, the old count remains.
func (t *RateTable) Correct(ctx context.Context, r RateReceipt, n int64) {
	for _, x := range r {
		if x.n != n {
			_, _ = t.add(ctx, rateIncrement{x.set, x.key, n - x.n, x.per}, -1)
		}
	}
}

// Used returns the current count of the named rate's first quantity for the mail in f.
func (t *RateTable) Used(ctx context.Context, rate string, f *policy.Input) (int64, error) {
	for i := range t.rates() {
		r := &t.Rates[i]
		if r.Name != rate || len(r.Limits) == 0 {
			continue
		}
		x, ok, err := r.limitFor(r.Limits[0].What, f)
		if err != nil || !ok {
			return 0, err
		}
		count, err := t.add(ctx, rateIncrement{x.set, x.key, 0, x.Per}, -1)
		return count.Used, err
	}
	return 0, nil
}
