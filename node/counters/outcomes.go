package counters

import (
	"context"

	"quorumta/config"
	"quorumta/policy"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
)

// FailureCounter returns a function that counts delivery results against the failure limits of f, or nil if there
// are none.
func FailureCounter(f *config.File, shared Shared) (func(ctx context.Context, input *policy.Input, failed bool), error) {
	t, err := compile.Rates(f, shared, shared.connections)
	if err != nil || !t.HasLimit(rules.Failures) {
		return nil, err
	}
	return func(ctx context.Context, input *policy.Input, failed bool) {
		if err := t.CountOutcome(ctx, failed, input); err != nil {
			shared.log.WarnContext(ctx, "failed to count a delivery result for rate limiting", "login", input.Login,
				"sender", input.Sender.String(), "error", err)
		}
	}, nil
}
