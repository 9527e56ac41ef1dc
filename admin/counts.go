package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/query"
)

// countMessages returns the number of queued messages by state, optionally restricted to a selection and
// grouped by age.
func (s *messageReader) countMessages(ctx context.Context, q *api.CountRequest) (*api.QueueTotals, error) {
	if q.Limit < 0 || q.Limit > maxGroups {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxGroups)
	}
	selected, err := scopedSelection(ctx, q.Selection)
	if err != nil {
		return nil, err
	}
	var c query.SelectionCounts
	if selected == (query.Selection{}) && q.GroupBy == "" {
		c.Totals, err = s.queue.Count(ctx)
	} else {
		c, err = s.queue.CountSelected(ctx, selected, q.GroupBy)
	}
	out := ToAPITotals(&c, q.GroupBy, q.Limit)
	if q.WithDrops && err == nil {
		out.Drops = s.drops.find(ctx, selected)
	}
	return out, err
}

// ToAPITotals converts queue counts to their API form. Unless by is "", it includes the age distribution of up to
// limit groups (0 means 100).
func ToAPITotals(c *query.SelectionCounts, by string, limit int) *api.QueueTotals {
	out := toAPITotals(&c.Totals)
	if by != "" {
		out.Ages = toAPIAges(c.Groups, by, cmp.Or(limit, 100))
	}
	return out
}

// maxGroups is the maximum number of domains, hosts or senders in a response.
const maxGroups = 100_000

// toAPITotals converts queue totals to their API form.
func toAPITotals(t *query.Totals) *api.QueueTotals {
	out := &api.QueueTotals{
		Total: t.Total, Due: t.Due, Deferred: t.Deferred, Held: t.Held, InFlight: t.InFlight, Restored: t.Restored, Stale: t.Stale,
	}
	for _, reason := range t.Suspended {
		out.Suspended = append(out.Suspended, api.RestoreSuspension{
			Shard: reason.Shard, At: api.Time{Time: reason.At}, By: reason.By, Backup: api.Time{Time: reason.Backup},
		})
	}
	return out
}

// toAPIAges converts age groups to their API form. It lists the first limit groups, but the column totals
// cover all of them.
func toAPIAges(groups []query.AgeGroup, by string, limit int) *api.Ages {
	out := &api.Ages{GroupBy: by, Groups: []api.AgeGroup{}, Recipients: make([]uint64, len(queue.AgeBounds())+1)}
	for _, bound := range queue.AgeBounds() {
		out.Minutes = append(out.Minutes, int(bound/time.Minute))
	}
	for i := range groups {
		for column, n := range groups[i].Ages {
			out.Recipients[column] += n
		}
		if i < limit {
			out.Groups = append(out.Groups, api.AgeGroup{Name: groups[i].Name, Recipients: groups[i].Ages[:]})
		}
	}
	out.Omitted = len(groups) - len(out.Groups)
	return out
}

// backlog returns the recipient domains that have queued mail.
func (s *Destinations) backlog(ctx context.Context, q *api.BacklogRequest) (*api.Backlog, error) {
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	domains, asOf, missing, err := s.queue.Backlog(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.Backlog{Domains: []api.DomainBacklog{}, Count: len(domains), AsOf: optionalTime(asOf), Missing: missing}
	for _, b := range domains[:min(len(domains), cmp.Or(q.Limit, 100))] {
		out.Domains = append(out.Domains, api.DomainBacklog{
			Domain: b.Domain, Recipients: b.Recipients, Held: b.Held, Oldest: api.Time{Time: b.Oldest}, NextAttempt: optionalTime(b.NextAttempt),
			Host: b.Host, Reply: b.Reply, RepliedAt: optionalTime(b.RepliedAt), Error: b.Error.String(), Deferred: b.Deferred,
		})
	}
	s.completeBacklog(ctx, out, q.NextHops)
	return out, nil
}

// maxOutcomeSpan is the longest period that an outcomes request may cover.
const maxOutcomeSpan = 400 * 24 * time.Hour

// outcomes returns counts of delivery outcomes per hour and, if the request has a limit, per domain.
func (s *statistics) outcomes(ctx context.Context, q *api.OutcomesRequest) (*api.OutcomeList, error) {
	until := time.Now()
	if q.Until != nil {
		until = q.Until.Time
	}
	from := until.Add(-23 * time.Hour)
	if q.Since != nil {
		from = q.Since.Time
	}
	from = from.Truncate(time.Hour)
	until = until.Truncate(time.Hour)
	switch {
	case until.Before(from):
		return nil, invalidArgumentf("the end time (until) is earlier than the start time (since)")
	case until.Sub(from) > maxOutcomeSpan:
		return nil, invalidArgumentf("the period between since and until must not exceed %d days", maxOutcomeSpan/(24*time.Hour))
	case q.Limit < 0 || q.Limit > maxPageLimit:
		return nil, invalidArgumentf("the limit must be between 0 and %d", maxPageLimit)
	}
	counted, err := s.queue.AttemptStats(ctx, query.AttemptStatsQuery{From: from, Until: until, Domain: mail.Fold(q.Domain), PerDomain: q.Limit > 0})
	if err != nil {
		return nil, err
	}
	out := &api.OutcomeList{Hours: []api.HourOutcomes{}, Missing: counted.Missing}
	for hour := from; !hour.After(until); hour = hour.Add(time.Hour) {
		sum := counted.Hours[uint32(hour.Unix()/3600)]
		out.Hours = append(out.Hours, api.HourOutcomes{Hour: api.Time{Time: hour}, Outcomes: api.Outcomes(sum)})
	}
	for domain, sum := range counted.Domains {
		out.Domains = append(out.Domains, api.DomainOutcomes{Domain: domain, Outcomes: api.Outcomes(sum)})
	}
	slices.SortFunc(out.Domains, func(a, b api.DomainOutcomes) int {
		return cmp.Or(cmp.Compare(totalOutcomes(b.Outcomes), totalOutcomes(a.Outcomes)), cmp.Compare(a.Domain, b.Domain))
	})
	out.Domains = out.Domains[:min(len(out.Domains), q.Limit)]
	return out, nil
}

// totalOutcomes returns the sum of all four outcome counts.
func totalOutcomes(o api.Outcomes) uint64 { return o.Delivered + o.Deferred + o.Failed + o.Expired }
