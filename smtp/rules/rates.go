package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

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
	// Key computes the key. Each key has its own count, and the empty key is unlimited.
	Key    *policy.Template
	Limits []RateLimit
	// Verdict is the verdict above a limit (default defer). Reply overrides the default reply, and ReplyText computes
	// its text.
	Verdict   policy.Verdict
	Reply     mail.Reply
	ReplyText *policy.Template
	// DryRun only logs the verdict. SkipOnError ignores the rate if it fails.
	DryRun, SkipOnError bool
	// ByApplication is set if the condition, the key or a bound depends on the application.
	ByApplication bool
}

// RateLimit limits one quantity. The bound may depend on the mail.
type RateLimit struct {
	Quantity Quantity
	BoundFor func(*policy.Input) (RateBound, error)
}

// RateBound allows Max per time window Per, or concurrently if Per is 0. A negative Max is unlimited. For
// Failures, Max is a percentage that applies after MinCount attempts.
type RateBound struct {
	Max      int64
	Window   time.Duration
	MinCount int64
}

// RateCount is the state of a counter after an update.
type RateCount struct {
	Used     int64
	Exceeded bool
	RetryAt  time.Time
}

// RateCounters provides cluster-wide counters. Calls return promptly even if a node is unresponsive.
type RateCounters interface {
	// Add adds n to a key unless that would exceed most within the window per. With n = 0 it reports whether
	// one more would fit. A negative n decrements, and a negative most is unlimited.
	Add(ctx context.Context, set, key string, n int64, per time.Duration, maximum int64) (RateCount, error)
}

// RateTable holds all rates. A nil RateTable has none.
//
// Time windows are counted cluster-wide, and open connections per node. The table is read-only after construction and
// safe for concurrent use.
type RateTable struct {
	Rates    []Rate
	Counters RateCounters
	// Applications holds the entries whose limits CountQuota applies. It may be nil.
	Applications *applications.Set
	// NamedByRcpt and NamedByContent are set if a rule of that stage can name the application.
	NamedByRcpt, NamedByContent bool
	// OpenConnections is shared across reloads, since connections outlive the table.
	OpenConnections *ConnectionCounter
}

// counterSetName returns the name of the counter set for a rate and a quantity.
func counterSetName(rate string, quantity Quantity) string { return rate + "." + string(quantity) }

// RateReceipt lists the increments made, so that Correct can correct them.
type RateReceipt []rateIncrement

type rateIncrement struct {
	set, key string
	n        int64
	window   time.Duration
	// byApplication is that of the Rate.
	byApplication bool
}

// Count adds n units of quantity to every matching rate. If a limit is exceeded, it rolls back and returns that rate's
// decision. An error is a temporary failure. The messages and bytes of the rates that depend on the application are left to
// CountByApplication.
func (t *RateTable) Count(ctx context.Context, quantity Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, []LogEntry, error) {
	perMessage := quantity == Messages || quantity == Bytes
	return t.countSelected(ctx, quantity, n, f, func(r *Rate) bool { return !perMessage || !r.ByApplication })
}

// countSelected is Count for the rates that selects chooses.
func (t *RateTable) countSelected(
	ctx context.Context, quantity Quantity, n int64, f *policy.Input, selects func(*Rate) bool,
) (policy.Decision, RateReceipt, []LogEntry, error) {
	var receipt RateReceipt
	var logEntries []LogEntry
	for i := range t.rates() {
		r := &t.Rates[i]
		if !selects(r) {
			continue
		}
		d, x, err := t.countRate(ctx, r, quantity, n, f)
		switch {
		case err != nil && r.SkipOnError && !policy.IsNotRecorded(err):
			logEntries = append(logEntries, LogEntry{Rule: r.Name, Err: err})
		case err != nil:
			t.Correct(ctx, receipt, 0)
			return d, nil, logEntries, fmt.Errorf("rate limit %s: %w", r.Name, err)
		case d.Verdict == "":
			receipt = append(receipt, x...)
		case r.DryRun:
			logEntries = append(logEntries, LogEntry{Rule: r.Name, DryRunDecision: d})
		default:
			t.Correct(ctx, receipt, 0)
			return d, nil, logEntries, nil
		}
	}
	return policy.Decision{}, receipt, logEntries, nil
}

// CountMessage checks the failure limits, then counts one message and its size. The receipt covers the size and is
// for CorrectSize.
func (t *RateTable) CountMessage(ctx context.Context, size int64, f *policy.Input) (d policy.Decision, receipt RateReceipt, logEntries []LogEntry, err error) {
	for _, x := range []struct {
		Quantity
		n int64
	}{{Failures, 0}, {Messages, 1}, {Bytes, size}} {
		var more []LogEntry
		d, receipt, more, err = t.Count(ctx, x.Quantity, x.n, f)
		logEntries = append(logEntries, more...)
		if err != nil || d.Verdict != "" {
			return d, nil, logEntries, err
		}
	}
	return d, receipt, logEntries, nil
}

// CorrectSize corrects the counted size of a message to its actual size, or to zero if it was not accepted.
func (t *RateTable) CorrectSize(ctx context.Context, r RateReceipt, accepted bool, size int64) {
	if !accepted {
		size = 0
	}
	t.Correct(ctx, r, size)
}

// HasLimit reports whether any rate limits unit.
func (t *RateTable) HasLimit(quantity Quantity) bool {
	return slices.ContainsFunc(t.rates(), func(r Rate) bool {
		return slices.ContainsFunc(r.Limits, func(l RateLimit) bool { return l.Quantity == quantity })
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

// limitFor returns the rate's limit on quantity for the mail in f. ok is false if none applies.
func (r *Rate) limitFor(quantity Quantity, f *policy.Input) (x counterLimit, ok bool, err error) {
	for _, l := range r.Limits {
		if l.Quantity != quantity || f.Resubmitted {
			continue
		}
		if matches, err := r.If.Eval(f); err != nil || !matches {
			return x, false, err
		}
		f = normalizeForCounting(f)
		x.set = counterSetName(r.Name, quantity)
		x.key, err = r.Key.Eval(f)
		if err != nil || (x.key == "" && r.Key != nil) {
			return x, false, err
		}
		x.RateBound, err = l.BoundFor(f)
		if err != nil {
			return x, false, fmt.Errorf("%s: %w", quantity, err)
		}
		return x, true, nil
	}
	return x, false, nil
}

// countRate counts against a single rate and returns its decision.
func (t *RateTable) countRate(ctx context.Context, r *Rate, quantity Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, error) {
	x, ok, err := r.limitFor(quantity, f)
	if err != nil || !ok {
		return policy.Decision{}, nil, err
	}
	if quantity == Failures {
		if exceeded, err := t.failureRateExceeded(ctx, r, x); err != nil || !exceeded {
			return policy.Decision{}, nil, err
		}
		d, err := r.exceededDecision(quantity, x.RateBound, f)
		d.RetryAt = time.Now().Add(x.Window) // the failures have expired by then
		return d, nil, err
	}
	increment := rateIncrement{set: x.set, key: x.key, n: n, window: x.Window, byApplication: r.ByApplication}
	count, err := t.add(ctx, increment, x.Max)
	if err != nil || !count.Exceeded {
		return policy.Decision{}, RateReceipt{increment}, err
	}
	if quantity == Recipients && f.LaterRecipients > 0 { // a retry needs room for those too
		increment.n = min(n+int64(f.LaterRecipients), x.Max)
		if all, err := t.probe(ctx, increment, x.Max); err == nil && all.Exceeded {
			count = all
		}
	}
	d, err := r.exceededDecision(quantity, x.RateBound, f)
	d.RetryAt = count.RetryAt
	return d, nil, err
}

// exceededDecision returns the decision for mail that exceeds the rate's limit.
func (r *Rate) exceededDecision(quantity Quantity, bound RateBound, f *policy.Input) (d policy.Decision, err error) {
	d = policy.Decision{Rule: r.Name, Verdict: r.Verdict, Reply: r.Reply, RateLimited: true}
	if d.Verdict == "" {
		d.Verdict = policy.Defer
	}
	if r.ReplyText != nil {
		d.Reply.Text, err = r.ReplyText.EvalReply(f)
		if err != nil {
			return d, fmt.Errorf("reply: %w", err)
		}
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = defaultRateReply(d.Verdict, quantity, describeLimit(quantity, bound.Max, bound.Window))
	}
	return d, nil
}

// describeLimit returns a text such as "500 messages per 1h" for a limit on mail. It returns "" for the limits against
// abuse, which a client need not know.
func describeLimit(quantity Quantity, maximum int64, window time.Duration) string {
	if quantity != Messages && quantity != Recipients && quantity != Bytes {
		return ""
	}
	return textutil.FormatCount(uint64(maximum), strings.TrimSuffix(string(quantity), "s")) + " per " + textutil.FormatPeriod(window)
}

// defaultRateReply returns the reply for an exceeded limit if the rate configures none. limit is its description, or "".
func defaultRateReply(verdict policy.Verdict, quantity Quantity, limit string) mail.Reply {
	text := map[Quantity]string{
		Messages: "Message rate limit exceeded", Recipients: "Recipient rate limit exceeded", Bytes: "Data rate limit exceeded",
		Connections: "Connection rate limit exceeded", FailedLogins: "Too many failed login attempts",
		Failures: "Too many of your recent messages have failed",
	}[quantity]
	if limit != "" {
		text += " (" + limit + ")"
	}
	switch verdict {
	case policy.Defer:
		return mail.Reply{Code: 450, Enhanced: "4.7.1", Text: text + ", try again later"}
	case policy.Reject:
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: text}
	}
	return mail.Reply{}
}

// Record adds n of what to every matching rate without enforcing limits.
func (t *RateTable) Record(ctx context.Context, quantity Quantity, n int64, f *policy.Input) error {
	var errs []error
	for i := range t.rates() {
		r := &t.Rates[i]
		x, ok, err := r.limitFor(quantity, f)
		if err == nil && ok {
			_, err = t.add(ctx, rateIncrement{set: x.set, key: x.key, n: n, window: x.Window}, -1)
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
			_, _ = t.add(ctx, rateIncrement{set: x.set, key: x.key, n: n - x.n, window: x.window}, -1)
		}
	}
}

// CurrentCount returns the current count of the named rate's first quantity for the mail in f.
func (t *RateTable) CurrentCount(ctx context.Context, rate string, f *policy.Input) (int64, error) {
	for i := range t.rates() {
		r := &t.Rates[i]
		if r.Name != rate || len(r.Limits) == 0 {
			continue
		}
		x, ok, err := r.limitFor(r.Limits[0].Quantity, f)
		if err != nil || !ok {
			return 0, err
		}
		count, err := t.add(ctx, rateIncrement{set: x.set, key: x.key, window: x.Window}, -1)
		return count.Used, err
	}
	return 0, nil
}
