package admin

import (
	"context"
	"slices"

	"quorumta/admin/api"
)

// CriticalVerdict returns the verdict of the status if a critical problem stops mail, and otherwise "".
func (s *StatusReporter) CriticalVerdict(ctx context.Context) string {
	status := s.Replication()
	s.fillProblems(status)
	s.fillLocalStatus(ctx, status)
	status.Problems = slices.DeleteFunc(status.Problems, func(a api.Alert) bool { return a.Notice || !a.Critical })
	status.ProblemsUnknown = false
	if verdict := status.Verdict(); verdict != api.VerdictFlowing && !status.Starting {
		return verdict
	}
	return ""
}

// ReportingResets returns rates with a Reset that calls report for each counter that has been reset. last is set if no
// other key can be over that rate limit.
func (rates Rates) ReportingResets(report func(counter api.RateCount, last bool)) Rates {
	mayBeOver := func(c api.RateCount) bool {
		return c.Used > 0 && (c.Limit == nil || c.Unit == "bytes" || c.Used >= *c.Limit)
	}
	reset := func(ctx context.Context, rate, key string) (*api.Result, error) {
		before, listErr := rates.List(ctx, api.RatesRequest{Rate: rate, Key: key, Limit: maxPageLimit})
		done, err := rates.Reset(ctx, rate, key)
		if err != nil || listErr != nil {
			return done, err
		}
		for _, counter := range before.Counts {
			remaining, err := rates.List(ctx, api.RatesRequest{Rate: counter.Rate, Limit: maxPageLimit})
			report(counter, err == nil && remaining.Unresponsive == "" && !slices.ContainsFunc(remaining.Counts, mayBeOver))
		}
		return done, nil
	}
	return Rates{List: rates.List, Reset: reset}
}
