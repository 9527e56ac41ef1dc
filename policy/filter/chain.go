package filter

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/policy"
)

// Configured is a configured filter.
type Configured struct {
	Name string
	// If selects the mail that the filter sees. Nil selects all. A message with several recipients is scanned
	// if the condition is true for one of them, and the filter is not told about the others.
	If *policy.Condition
	// PerRecipient reports that If depends on the recipient.
	PerRecipient bool
	// FailOpen lets mail pass unfiltered if the filter fails. Otherwise the mail is deferred.
	FailOpen bool
	// Modifies reports that the filter may modify messages. It sees the modifications of earlier filters.
	Modifies bool
	// IgnoresClient reports that the filter reads only the content, so the client's name need not be looked up.
	IgnoresClient bool
	// MaxSize is the size of the largest message to scan, in octets. 0 means no limit.
	MaxSize int64
	Filter

	meter *meter // nil disables metrics
}

// Chain is the ordered list of configured filters. It is safe for concurrent use.
type Chain []Configured

// applies evaluates the filter's condition. With FailOpen, an error counts as false.
func (n *Configured) applies(input *policy.Input) (bool, error) {
	matched, err := n.If.Eval(input)
	if err != nil && !n.FailOpen {
		return false, fmt.Errorf("filter %s: %w", n.Name, err)
	}
	return matched && err == nil, nil
}

// Rcpt passes a new recipient to each RcptFilter and returns the first rejection or deferral. m.Visit must be
// set. An error is a temporary failure.
func (c Chain) Rcpt(ctx context.Context, m *Mail, input *policy.Input, to mail.Recipient) (policy.Decision, error) {
	return c.callRcptFilters(ctx, m, input, func(f RcptFilter, m *Mail) (policy.Decision, error) { return f.Rcpt(ctx, m, to) })
}

// NotifyRejected notifies each RcptFilter of a recipient that was rejected elsewhere.
func (c Chain) NotifyRejected(ctx context.Context, m *Mail, input *policy.Input, to mail.Recipient, reply mail.Reply) error {
	_, err := c.callRcptFilters(ctx, m, input, func(f RcptFilter, m *Mail) (none policy.Decision, err error) {
		return none, f.NotifyRejected(ctx, m, to, reply)
	})
	return err
}

// UnknownCommand passes an unknown SMTP command to each RcptFilter. The results are as for Rcpt.
func (c Chain) UnknownCommand(ctx context.Context, m *Mail, input *policy.Input, command string) (policy.Decision, error) {
	return c.callRcptFilters(ctx, m, input, func(f RcptFilter, m *Mail) (policy.Decision, error) { return f.UnknownCommand(ctx, m, command) })
}

// callRcptFilters calls each applicable RcptFilter in order, until one rejects, defers or fails without FailOpen.
func (c Chain) callRcptFilters(
	ctx context.Context, m *Mail, input *policy.Input, call func(RcptFilter, *Mail) (policy.Decision, error),
) (none policy.Decision, err error) {
	for i := range c {
		configured := &c[i]
		f, ok := configured.Filter.(RcptFilter)
		if !ok {
			continue
		}
		applies, err := configured.applies(input)
		if err != nil {
			return none, err
		}
		if !applies {
			continue
		}
		excluded, err := configured.excludedRecipients(m, input)
		if err != nil {
			return none, err
		}
		start := time.Now()
		d, err := call(f, m.withoutRecipients(excluded))
		configured.traceCall(ctx, "envelope", start, d.Verdict, err)
		if err != nil {
			configured.meter.count(outcomeError)
		}
		switch {
		case err != nil && !configured.FailOpen:
			return none, wrapFilterError(ctx, configured.Name, err)
		case err == nil && (d.Verdict == policy.Reject || d.Verdict == policy.Defer):
			d.Rule = configured.Name
			configured.meter.count(outcomeRcptRefused)
			return d, nil
		}
	}
	return none, nil
}

// Begin prepares to scan a message with the filters whose condition is true. The scans are canceled with ctx,
// and the caller must close them. An error is a temporary failure.
func (c Chain) Begin(ctx context.Context, m *Mail, input *policy.Input) (*Scans, error) {
	l := &Scans{ctx: ctx, mail: m}
	for i := range c {
		n := &c[i]
		skipped, err := n.excludedRecipients(m, input)
		applies := len(skipped) < len(m.Envelope.Recipients)
		if err == nil && !n.PerRecipient {
			applies, err = n.applies(input)
		}
		if err != nil {
			return nil, err
		}
		if applies {
			l.filters = append(l.filters, &activeFilter{Configured: n, excluded: skipped})
		}
	}
	return l, nil
}

// excludedRecipients returns the recipients for which the filter's condition is false, or nil unless PerRecipient is
// set.
func (n *Configured) excludedRecipients(m *Mail, input *policy.Input) (skipped []mail.Address, err error) {
	if !n.PerRecipient {
		return nil, nil
	}
	one := *input
	for _, r := range m.Envelope.Recipients {
		one.Rcpt = r.Address
		applies, err := n.applies(&one)
		if err != nil {
			return nil, err
		}
		if !applies {
			skipped = append(skipped, r.Address)
		}
	}
	return skipped, nil
}

// withoutRecipients returns m without the given recipients. It does not modify m.
func (m *Mail) withoutRecipients(skipped []mail.Address) *Mail {
	if len(skipped) == 0 {
		return m
	}
	subset := *m
	subset.Envelope.Recipients = slices.DeleteFunc(slices.Clone(m.Envelope.Recipients), func(r mail.Recipient) bool {
		return slices.Contains(skipped, r.Address)
	})
	return &subset
}

// wrapFilterError returns err as a failure of the named filter.
func wrapFilterError(ctx context.Context, name string, err error) error {
	return errutil.WrapDependency(ctx, errutil.Dependency{Kind: errutil.DependencyFilter, Name: name}, fmt.Errorf("filter %s: %w", name, err))
}
