package counters

import (
	"context"

	"quorumta/config"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// Outcomes returns a function that counts delivery results against the failure limits of f, or nil if there
// are none.
func Outcomes(f *config.File, by Shared) (func(ctx context.Context, facts *policy.Input, failed bool), error) {
	t, err := compile.Rates(f, by, by.open)
	if err != nil || !t.HasLimit(rules.Failures) {
		return nil, err
	}
	return func(ctx context.Context, facts *policy.Input, failed bool) {
		if err := t.CountOutcome(ctx, failed, facts); err != nil {
			by.log.WarnContext(ctx, "failed to count a delivery result for rate limiting", "login", facts.Login, "sender", facts.Sender.String(), "error", err)
		}
	}, nil
}
