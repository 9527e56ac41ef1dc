package rules

import (
	"context"
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// CountByApplication is like Count for only the rates that depend on the application.
func (t *RateTable) CountByApplication(ctx context.Context, quantity Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, []LogEntry, error) {
	return t.countSelected(ctx, quantity, n, f, func(r *Rate) bool { return r.ByApplication })
}

// CountEntry adds n messages or recipients to the limit in the entry of the application in f, if there is one. If that
// limit is exceeded, it counts nothing and returns a deferral. An error is a temporary failure.
func (t *RateTable) CountEntry(ctx context.Context, quantity Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, error) {
	if f.Application.Kind != mail.KindNamed || f.Resubmitted {
		return policy.Decision{}, nil, nil
	}
	e := t.Applications.ByName(f.Application.Name)
	limit := entryLimit(e, quantity)
	if limit == nil {
		return policy.Decision{}, nil, nil
	}
	increment := rateIncrement{set: counterSetName(e.RuleName(), quantity), key: e.Name, n: n, window: limit.Window}
	count, err := t.add(ctx, increment, limit.Max)
	switch {
	case err != nil:
		return policy.Decision{}, nil, fmt.Errorf("rate limit %s: %w", e.RuleName(), err)
	case count.Exceeded:
		return policy.Decision{Rule: e.RuleName(), Verdict: policy.Defer, Reply: defaultRateReply(policy.Defer, quantity), RateLimited: true}, nil, nil
	}
	return policy.Decision{}, RateReceipt{increment}, nil
}

// DependsOn reports whether CountEntry or CountByApplication can count anything for mail with an assigned name, or "".
func (t *RateTable) DependsOn(name string) bool {
	if t == nil {
		return false
	}
	e := t.Applications.ByName(name)
	return e.HasRateLimit() || slices.ContainsFunc(t.Rates, func(r Rate) bool { return r.ByApplication })
}

// ByApplication returns the part of r that belongs to the rates which depend on the application.
func (r RateReceipt) ByApplication() RateReceipt {
	return slices.DeleteFunc(slices.Clone(r), func(x rateIncrement) bool { return !x.byApplication })
}

// entryLimit returns the limit that e sets on messages or recipients, or nil. e may be nil.
func entryLimit(e *applications.Entry, quantity Quantity) *applications.Limit {
	switch {
	case e == nil:
		return nil
	case quantity == Messages:
		return e.Messages
	}
	return e.Recipients
}
