package counting

import (
	"context"

	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/node/rules"
	"quorumta/smtp/rates"
)

// Outcomes returns a function that counts delivery results against the failure limits of f, or nil if there
// are none.
func Outcomes(f *config.File, by Shared) (func(ctx context.Context, facts *policy.Facts, failed bool), error) {
	t, err := rules.Rates(f, by, by.open)
	if err != nil || !t.HasLimit(rates.Failures) {
		return nil, err
	}
	return func(ctx context.Context, facts *policy.Facts, failed bool) {
		if err := t.CountOutcome(ctx, failed, facts); err != nil {
			by.log.WarnContext(ctx, "failed to count a delivery result for rate limiting", "login", facts.Login, "sender", facts.Sender.String(), "error", err)
		}
	}, nil
}
