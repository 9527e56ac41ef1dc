package filter

import (
	"context"
	"fmt"
	"slices"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Named is a filter as the configuration has it.
type Named struct {
	Name string
	// If says whose mail it is shown; nil: all. Of a message to several it is shown where If
	// holds for one of them, and is told of no others.
	If *policy.Condition
	// ByRcpt: If looks at the recipient.
	ByRcpt bool
	// Skip: where it fails, mail goes on without it. Else the client has to come again.
	Skip bool
	// Changes: it may change messages, and is shown each as those before it have left it.
	Changes bool
	// Most is the size of the largest message that it is shown, in octets; 0: there is none.
	Most int64
	Filter

	meter *meter // nil: nobody counts
}

// Chain is the filters of a configuration, in their order. It serves many sessions at once.
type Chain []Named

// applies reports whether the filter is shown a message.
func (n *Named) applies(facts *policy.Facts) (bool, error) {
	holds, err := n.If.Eval(facts)
	if err != nil && !n.Skip {
		return false, fmt.Errorf("filter %s: %w", n.Name, err)
	}
	return holds && err == nil, nil
}

// Rcpt asks those filters about one more recipient that want to know before the content
// comes; the first refusal decides. m.Visit has to be there. An error means that nobody can
// tell now.
func (c Chain) Rcpt(ctx context.Context, m *Mail, facts *policy.Facts, to mail.Recipient) (policy.Decision, error) {
	return c.early(m, facts, func(f RcptFilter, m *Mail) (policy.Decision, error) { return f.Rcpt(ctx, m, to) })
}

// Refused tells those filters of a recipient whom others have refused that want to know.
func (c Chain) Refused(ctx context.Context, m *Mail, facts *policy.Facts, to mail.Recipient, reply mail.Reply) error {
	_, err := c.early(m, facts, func(f RcptFilter, m *Mail) (none policy.Decision, err error) {
		return none, f.Refused(ctx, m, to, reply)
	})
	return err
}

// Unknown tells them of a command that we do not know, as Rcpt does of a recipient.
func (c Chain) Unknown(ctx context.Context, m *Mail, facts *policy.Facts, command string) (policy.Decision, error) {
	return c.early(m, facts, func(f RcptFilter, m *Mail) (policy.Decision, error) { return f.Unknown(ctx, m, command) })
}

func (c Chain) early(m *Mail, facts *policy.Facts, ask func(RcptFilter, *Mail) (policy.Decision, error)) (none policy.Decision, err error) {
	for i := range c {
		n := &c[i]
		f, ok := n.Filter.(RcptFilter)
		if !ok {
			continue
		}
		asked, err := n.applies(facts)
		if err != nil {
			return none, err
		}
		if !asked {
			continue
		}
		others, err := n.others(m, facts)
		if err != nil {
			return none, err
		}
		d, err := ask(f, m.without(others))
		if err != nil {
			n.meter.count(failed)
		}
		switch {
		case err != nil && !n.Skip:
			return none, fmt.Errorf("filter %s: %w", n.Name, err)
		case err == nil && (d.Do == policy.Reject || d.Do == policy.Defer):
			d.Rule = n.Name
			n.meter.count(noRecipient)
			return d, nil
		}
	}
	return none, nil
}

// Begin prepares to show a message to the filters whose condition holds. The Looks end with
// ctx, and have to be closed. An error means that nobody can tell now.
func (c Chain) Begin(ctx context.Context, m *Mail, facts *policy.Facts) (*Looks, error) {
	l := &Looks{ctx: ctx, mail: m}
	for i := range c {
		n := &c[i]
		others, err := n.others(m, facts)
		asked := len(others) < len(m.Envelope.Recipients)
		if err == nil && !n.ByRcpt {
			asked, err = n.applies(facts)
		}
		if err != nil {
			return nil, err
		}
		if asked {
			l.all = append(l.all, &look{Named: n, others: others})
		}
	}
	return l, nil
}

// others are the recipients of a message who do not want the filter.
func (n *Named) others(m *Mail, facts *policy.Facts) (others []mail.Address, err error) {
	if !n.ByRcpt {
		return nil, nil
	}
	one := *facts
	for _, r := range m.Envelope.Recipients {
		one.Rcpt = r.Address
		asked, err := n.applies(&one)
		if err != nil {
			return nil, err
		}
		if !asked {
			others = append(others, r.Address)
		}
	}
	return others, nil
}

// without is the message as it is told to who is not to know of some recipients.
func (m *Mail) without(others []mail.Address) *Mail {
	if len(others) == 0 {
		return m
	}
	some := *m
	some.Envelope.Recipients = slices.DeleteFunc(slices.Clone(m.Envelope.Recipients), func(r mail.Recipient) bool { return slices.Contains(others, r.Address) })
	return &some
}
