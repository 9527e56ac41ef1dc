package rules

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// quota is one limit in the entry of an application, with the amount that a message needs of it.
type quota struct {
	entry    *applications.Entry
	quantity Quantity
	limit    applications.Limit
	n        int64
}

// quotasFor returns the limits that apply to a message of the application in f with the given number of recipients.
func (t *RateTable) quotasFor(f *policy.Input, recipients int) (all []quota) {
	e := t.Applications.ByName(f.Application.Name)
	if e == nil || f.Application.Kind != mail.KindNamed || f.Resubmitted {
		return nil
	}
	if e.Messages != nil {
		all = append(all, quota{e, Messages, *e.Messages, 1})
	}
	if e.Recipients != nil {
		all = append(all, quota{e, Recipients, *e.Recipients, int64(recipients)})
	}
	return all
}

// deferral returns the decision for a message that exceeds q.
func (q *quota) deferral() policy.Decision {
	limit := describeLimit(q.quantity, q.limit.Max, q.limit.Window) + " for " + q.entry.Name
	return policy.Decision{Rule: q.entry.RuleName(), Verdict: policy.Defer, Reply: defaultRateReply(policy.Defer, q.quantity, limit), RateLimited: true}
}

// CountQuota counts a whole message against the limits in the entry of the application in f. If it exceeds one, nothing
// is counted, and the result is a deferral that says when it will fit all of them. An error is a temporary failure.
func (t *RateTable) CountQuota(ctx context.Context, f *policy.Input, recipients int) (d policy.Decision, receipt RateReceipt, err error) {
	return t.applyQuotas(ctx, t.quotasFor(f, recipients), true)
}

// CheckQuota is like CountQuota, but counts nothing.
func (t *RateTable) CheckQuota(ctx context.Context, f *policy.Input, recipients int) (policy.Decision, error) {
	d, _, err := t.applyQuotas(ctx, t.quotasFor(f, recipients), false)
	return d, err
}

// applyQuotas implements CountQuota and CheckQuota.
func (t *RateTable) applyQuotas(ctx context.Context, quotas []quota, counts bool) (d policy.Decision, receipt RateReceipt, err error) {
	for _, q := range quotas {
		increment := rateIncrement{set: counterSetName(q.entry.RuleName(), q.quantity), key: q.entry.Name, n: q.n, window: q.limit.Window}
		apply := t.probe
		if counts {
			apply = t.add
		}
		count, err := apply(ctx, increment, q.limit.Max)
		if err != nil || count.Exceeded {
			t.Correct(ctx, receipt, 0)
			receipt = nil
			counts = false
		}
		switch {
		case err != nil:
			return policy.Decision{}, nil, fmt.Errorf("rate limit %s: %w", q.entry.RuleName(), err)
		case counts:
			receipt = append(receipt, increment)
		case count.Exceeded && (d.Verdict == "" || count.RetryAt.After(d.RetryAt)):
			d = q.deferral()
			d.RetryAt = count.RetryAt
		}
	}
	return d, receipt, nil
}

// CheckQuotaSize returns a deferral if a message has more recipients than the whole quota of the application in f, so that
// waiting does not help. A quota of 0 is not such a case, because it stops the application only until it is raised.
func (t *RateTable) CheckQuotaSize(f *policy.Input, recipients int) policy.Decision {
	for _, q := range t.quotasFor(f, recipients) {
		if q.limit.Max > 0 && q.n > q.limit.Max {
			return q.deferral()
		}
	}
	return policy.Decision{}
}

// probe reports whether x would exceed maximum, and if so when it will fit. It leaves the count as it is.
func (t *RateTable) probe(ctx context.Context, x rateIncrement, maximum int64) (RateCount, error) {
	query := x
	query.n = 0
	count, err := t.add(ctx, query, maximum)
	if err != nil || maximum < 0 || x.n == 1 || count.Used+x.n <= maximum {
		return count, err
	}
	count, err = t.add(ctx, x, maximum) // a query gives the time for only one unit
	if err == nil && !count.Exceeded {
		t.Correct(ctx, RateReceipt{x}, 0)
	}
	return count, err
}
