package rules

import (
	"context"
	"slices"

	"quorumta/policy"
)

// CountByApplication is like Count for only the rates that depend on the application.
func (t *RateTable) CountByApplication(ctx context.Context, quantity Quantity, n int64, f *policy.Input) (policy.Decision, RateReceipt, []LogEntry, error) {
	return t.countSelected(ctx, quantity, n, f, func(r *Rate) bool { return r.ByApplication })
}

// DependsOn reports whether CountQuota or CountByApplication can count anything for mail with an assigned name, or "".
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
