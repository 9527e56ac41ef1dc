package rules

import (
	"context"
	"errors"
	"fmt"

	"quorumta/policy"
)

// CountOutcome counts a delivery attempt for one recipient in every rate that limits failures.
func (t *RateTable) CountOutcome(ctx context.Context, failed bool, f *policy.Input) error {
	var errs []error
	for i := range t.rates() {
		r := &t.Rates[i]
		x, ok, err := r.limitFor(Failures, f)
		if err == nil && ok {
			_, err = t.add(ctx, rateIncrement{set: counterSetName(r.Name, TriedRecipients), key: x.key, n: 1, window: x.Window}, -1)
		}
		if err == nil && ok && failed {
			_, err = t.add(ctx, rateIncrement{set: x.set, key: x.key, n: 1, window: x.Window}, -1)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rate limit %s: %w", r.Name, err))
		}
	}
	return errors.Join(errs...)
}

// failureRateExceeded reports whether the share of failed recipients exceeds the limit. It reads the attempt
// count only if necessary, since most senders have few failures.
func (t *RateTable) failureRateExceeded(ctx context.Context, r *Rate, x counterLimit) (bool, error) {
	if x.Max < 0 {
		return false, nil
	}
	// Adding 0 reads a counter. x.Max is a percentage, which applies from x.MinCount attempts.
	failed, err := t.add(ctx, rateIncrement{set: x.set, key: x.key, n: 0, window: x.Window}, -1)
	if err != nil || failed.Used == 0 || failed.Used*100 <= x.Max*x.MinCount {
		return false, err
	}
	tried, err := t.add(ctx, rateIncrement{set: counterSetName(r.Name, TriedRecipients), key: x.key, n: 0, window: x.Window}, -1)
	return err == nil && tried.Used >= x.MinCount && failed.Used*100 > x.Max*tried.Used, err
}
