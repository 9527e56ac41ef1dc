package admin

import (
	"context"
	"slices"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/mail"
)

// chartOwn is chart for a limited caller. It charts one of the caller's applications, or the sum of all.
func (s *statistics) chartOwn(ctx context.Context, q *api.ChartRequest) (*api.Chart, error) {
	applications := callerScope(ctx).Apps
	if q.Kind != "" || q.Name != "" {
		kind, _ := stats.ParseKind(q.Kind)
		a, _ := mail.ParseApplication(q.Name) // an invalid name is not in the scope
		if kind != stats.Owner || !slices.Contains(applications, a.String()) {
			return nil, permissionDeniedf("you can chart only your own applications; name one of them, or omit the filter")
		}
		applications = []string{a.String()}
	}
	span, err := parseChartSpan(q.Period)
	if err != nil {
		return nil, err
	}
	var names []stats.Name
	for _, a := range applications {
		names = append(names, stats.NameOf(stats.Owner, a))
	}
	series, err := s.stats.Sum(ctx, names, span)
	if err != nil {
		return nil, err
	}
	return toAPIChart(series, span), nil
}

// rankOwn is top for a limited caller. Only the counts by application can be attributed to applications.
func (s *statistics) rankOwn(ctx context.Context, q *api.TopRequest) (*api.TopResponse, error) {
	if kind, _ := stats.ParseKind(q.GroupBy); kind != stats.Owner {
		return nil, permissionDeniedf("with access to only some applications, you can group only by application; use --by application, or quorumta queue count --by sender for the senders of queued mail")
	}
	return s.rankVisible(ctx, q, func(name string) bool {
		return slices.ContainsFunc(callerScope(ctx).Apps, func(a string) bool { return stats.NameOf(stats.Owner, a).Text == name })
	})
}
