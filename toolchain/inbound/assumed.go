package inbound

import (
	"context"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// Service is a kind of server whose answer can be assumed.
type Service string

// The services, as they are named in messages.
const (
	Callout       Service = "a callout"
	PolicyService Service = "a policy service"
	Filter        Service = "the filter"
)

// assumeCallouts makes the callouts and policy services in s ask nobody.
func (a *Answers) assumeCallouts(s *policy.Sources) {
	s.RcptVerified = func(context.Context, *policy.Input) (bool, error) {
		a.Assume(Callout, "")
		return true, nil
	}
	s.SenderVerified = s.RcptVerified
	s.PolicyService = func(context.Context, string, *policy.Input) (string, error) {
		a.Assume(PolicyService, "")
		return "DUNNO", nil
	}
}

// assumeFilters makes the filters of f in chain ask nobody. They still select the same mail.
func (a *Answers) assumeFilters(f *config.File, chain filter.Chain) {
	for i := range chain {
		c := &chain[i]
		unasked := unaskedFilter{func() { a.Assume(Filter, c.Name) }}
		c.Filter = unasked
		if f.Filters[i].Milter != nil {
			c.Filter = unaskedMilter{unasked}
		}
		c.IgnoresClient = true
		c.FailOpen = false // a condition that cannot be evaluated must not go unnoticed
	}
}

// unaskedFilter replaces a filter. It finds nothing, and calls assume whenever the filter would have been asked.
type unaskedFilter struct{ assume func() }

// Begin implements filter.Filter.
func (f unaskedFilter) Begin(context.Context, *filter.Mail) (filter.Scan, error) { return f, nil }

// Write implements filter.Scan.
func (unaskedFilter) Write(p []byte) (int, error) { return len(p), nil }

// Finish implements filter.Scan.
func (f unaskedFilter) Finish(context.Context) (filter.Finding, error) {
	f.assume()
	return filter.Finding{}, nil
}

// Close implements filter.Scan.
func (unaskedFilter) Close() error { return nil }

// unaskedMilter replaces a filter that also decides about recipients.
type unaskedMilter struct{ unaskedFilter }

var _ filter.RcptFilter = unaskedMilter{}

// Rcpt implements filter.RcptFilter.
func (f unaskedMilter) Rcpt(context.Context, *filter.Mail, mail.Recipient) (policy.Decision, error) {
	f.assume()
	return policy.Decision{}, nil
}

// NotifyRejected implements filter.RcptFilter.
func (unaskedMilter) NotifyRejected(context.Context, *filter.Mail, mail.Recipient, mail.Reply) error {
	return nil
}

// UnknownCommand implements filter.RcptFilter.
func (unaskedMilter) UnknownCommand(context.Context, *filter.Mail, string) (policy.Decision, error) {
	return policy.Decision{}, nil
}
