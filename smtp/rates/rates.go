package rates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/smtp/rules"
)

// What is counted.
type What string

// What can be counted.
const (
	Messages     What = "messages"
	Recipients   What = "recipients"
	Bytes        What = "bytes"
	Connections  What = "connections"
	FailedLogins What = "failed_logins"
	// Failures are recipients that others refuse; their limit is a share of those that were
	// Tried, which are counted beside them and have no limit.
	Failures What = "failures"
	Tried    What = "recipients_tried"
)

// Rate is a row of the configuration's rates.
type Rate struct {
	Name string
	// If says whether mail is counted; nil: all is.
	If *policy.Condition
	// Per is by what it is counted: each text has a limit of its own, and "" has none.
	Per    *policy.Template
	Limits []Limit
	// Do is what becomes of mail above a limit; "" defers it. Reply is what the client is told,
	// and Words its text if that is made of facts; the zero Reply means a usual one.
	Do    policy.Verdict
	Reply mail.Reply
	Words *policy.Template
	// Try only notes what would be done, Skip passes the rate over where nobody can tell.
	Try, Skip bool
}

// Limit is how much of something may come. It may hang on the mail.
type Limit struct {
	What What
	Of   func(*policy.Facts) (Bound, error)
}

// Bound is how much may come within a time, or at once where that is 0; a negative number means
// any. Of failures it is how many in a hundred may fail, once there are Least.
type Bound struct {
	Most  int64
	Per   time.Duration
	Least int64
}

// Count is how much was counted.
type Count struct {
	Used int64
	Over bool
	Fits time.Time
}

// Counters count for the whole cluster. They answer soon, whoever is silent.
type Counters interface {
	// Add counts n by a key of a set, unless there are more than most within the time per then.
	// With n 0 it tells whether one more would fit. A negative n gives back, and a negative
	// limit is none.
	Add(ctx context.Context, set, key string, n int64, per time.Duration, most int64) (Count, error)
}

// Table is all rates. Nil has none.
type Table struct {
	Rates    []Rate
	Counters Counters
	// Open outlives the table, as connections do.
	Open *Open
}

// Set is the name of the set in which a rate counts.
func Set(rate string, what What) string { return rate + "." + string(what) }

// Receipt is what was counted, for Settle.
type Receipt []counted

type counted struct {
	set, key string
	n        int64
	per      time.Duration
}

// Count counts mail by all rates that are about it, n of what. The decision is that of the
// first rate above whose limit it is; nothing is counted then. An error means that nobody can
// tell.
func (t *Table) Count(ctx context.Context, what What, n int64, f *policy.Facts) (policy.Decision, Receipt, []rules.Note, error) {
	var done Receipt
	var notes []rules.Note
	for i := range t.rates() {
		r := &t.Rates[i]
		d, x, err := t.one(ctx, r, what, n, f)
		switch {
		case err != nil && r.Skip && !policy.NotKept(err):
			notes = append(notes, rules.Note{Rule: r.Name, Err: err})
		case err != nil:
			t.Settle(ctx, done, 0)
			return d, nil, notes, fmt.Errorf("rate %s: %w", r.Name, err)
		case d.Do == "":
			done = append(done, x...)
		case r.Try:
			notes = append(notes, rules.Note{Rule: r.Name, Would: d})
		default:
			t.Settle(ctx, done, 0)
			return d, nil, notes, nil
		}
	}
	return policy.Decision{}, done, notes, nil
}

// Message is Count for a message with a size, whose sender may be one whose mail fails. The
// receipt is for the size, for Taken.
func (t *Table) Message(ctx context.Context, size int64, f *policy.Facts) (d policy.Decision, receipt Receipt, notes []rules.Note, err error) {
	for _, x := range []struct {
		What
		n int64
	}{{Failures, 0}, {Messages, 1}, {Bytes, size}} {
		var more []rules.Note
		d, receipt, more, err = t.Count(ctx, x.What, x.n, f)
		notes = append(notes, more...)
		if err != nil || d.Do != "" {
			return d, nil, notes, err
		}
	}
	return d, receipt, notes, nil
}

// Taken has the size that a message has in the end stand for what was announced; one that was
// not taken has none.
func (t *Table) Taken(ctx context.Context, r Receipt, taken bool, size int64) {
	if !taken {
		size = 0
	}
	t.Settle(ctx, r, size)
}

// Counts reports whether a rate has a limit for something.
func (t *Table) Counts(what What) bool {
	return slices.ContainsFunc(t.rates(), func(r Rate) bool {
		return slices.ContainsFunc(r.Limits, func(l Limit) bool { return l.What == what })
	})
}

func (t *Table) rates() []Rate {
	if t == nil {
		return nil
	}
	return t.Rates
}

// limit is what a rate says of some mail.
type limit struct {
	set, key string
	Bound
}

// about is the limit of a rate for mail; ok is false where it has none.
func (r *Rate) about(what What, f *policy.Facts) (x limit, ok bool, err error) {
	for _, l := range r.Limits {
		if l.What != what || f.Resubmitted {
			continue
		}
		if holds, err := r.If.Eval(f); err != nil || !holds {
			return x, false, err
		}
		f = rules.Counted(f)
		x.set = Set(r.Name, what)
		if x.key, err = r.Per.Eval(f); err != nil || x.key == "" && r.Per != nil {
			return x, false, err
		}
		if x.Bound, err = l.Of(f); err != nil {
			return x, false, fmt.Errorf("%s: %w", what, err)
		}
		return x, true, nil
	}
	return x, false, nil
}

// one counts by one rate, and decides.
func (t *Table) one(ctx context.Context, r *Rate, what What, n int64, f *policy.Facts) (policy.Decision, Receipt, error) {
	x, ok, err := r.about(what, f)
	if err != nil || !ok {
		return policy.Decision{}, nil, err
	}
	if what == Failures {
		if over, err := t.failing(ctx, r, x); err != nil || !over {
			return policy.Decision{}, nil, err
		}
		d, err := r.above(what, f)
		return d, nil, err
	}
	counts := counted{x.set, x.key, n, x.Per}
	count, err := t.add(ctx, counts, x.Most)
	if err != nil || !count.Over {
		return policy.Decision{}, Receipt{counts}, err
	}
	d, err := r.above(what, f)
	return d, nil, err
}

// above is what becomes of mail above a limit.
func (r *Rate) above(what What, f *policy.Facts) (d policy.Decision, err error) {
	d = policy.Decision{Rule: r.Name, Do: r.Do, Reply: r.Reply, Limited: true}
	if d.Do == "" {
		d.Do = policy.Defer
	}
	if r.Words != nil {
		if d.Reply.Text, err = r.Words.Reply(f); err != nil {
			return d, fmt.Errorf("reply: %w", err)
		}
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = usual(d.Do, what)
	}
	return d, nil
}

// usual is what a client is told where nothing else is said.
func usual(do policy.Verdict, what What) mail.Reply {
	text := map[What]string{
		Messages: "Message rate limit exceeded", Recipients: "Recipient rate limit exceeded", Bytes: "Data rate limit exceeded",
		Connections: "Connection rate limit exceeded", FailedLogins: "Too many failed login attempts",
		Failures: "Too many of your recent messages have failed",
	}[what]
	switch do {
	case policy.Defer:
		return mail.Reply{Code: 450, Enhanced: "4.7.1", Text: text + ", try again later"}
	case policy.Reject:
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: text}
	}
	return mail.Reply{}
}

// Note counts what has happened already, whatever the limit.
func (t *Table) Note(ctx context.Context, what What, n int64, f *policy.Facts) error {
	var errs []error
	for i := range t.rates() {
		r := &t.Rates[i]
		x, ok, err := r.about(what, f)
		if err == nil && ok {
			_, err = t.add(ctx, counted{x.set, x.key, n, x.Per}, -1)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rate %s: %w", r.Name, err))
		}
	}
	return errors.Join(errs...)
}

// Settle has n stand in the place of what was counted. Where ctx ends first it stays.
func (t *Table) Settle(ctx context.Context, r Receipt, n int64) {
	for _, x := range r {
		if x.n != n {
			_, _ = t.add(ctx, counted{x.set, x.key, n - x.n, x.per}, -1)
		}
	}
}

// Used is how much a rate has counted of mail like this: of the first thing that it counts.
func (t *Table) Used(ctx context.Context, rate string, f *policy.Facts) (int64, error) {
	for i := range t.rates() {
		r := &t.Rates[i]
		if r.Name != rate || len(r.Limits) == 0 {
			continue
		}
		x, ok, err := r.about(r.Limits[0].What, f)
		if err != nil || !ok {
			return 0, err
		}
		count, err := t.add(ctx, counted{x.set, x.key, 0, x.Per}, -1)
		return count.Used, err
	}
	return 0, nil
}
