package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/totals"
)

// monthlyReport returns a month's totals for the selected applications in the caller's scope.
func (s *statistics) monthlyReport(ctx context.Context, q *api.ReportRequest) (*api.MonthlyReport, error) {
	now := s.queue.Now()
	month, err := api.ParseMonth(q.Month, now)
	if err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	selected, err := s.reportedApplications(ctx, q.Applications)
	if err != nil {
		return nil, err
	}
	query := totals.Query{Month: month, Applications: selected}
	summary, err := s.queue.MonthlyTotals(ctx, query)
	if err != nil {
		return nil, err
	}
	return toAPIReport(query, &summary, now), nil
}

// reportedApplications returns the canonical names of the applications that a report covers, or nil for all.
func (s *statistics) reportedApplications(ctx context.Context, requested []string) ([]string, error) {
	scope := callerScope(ctx)
	if len(requested) == 0 && scope != nil {
		return append([]string{}, scope.Apps...), nil
	}
	if len(requested) > maxPageLimit {
		return nil, invalidArgumentf("select at most %d applications", maxPageLimit)
	}
	var names []string
	for _, text := range requested {
		if err := checkFilter("application", text, textutil.CheckLiteralApplication); err != nil {
			return nil, err
		}
		application, err := mail.ParseApplication(text)
		if err != nil {
			return nil, invalidArgumentf("%v", err)
		}
		if scope != nil && !scope.Has(application.String()) {
			return nil, permissionDeniedf("you can report only on your own applications; name one of them, or omit the filter")
		}
		names = append(names, application.String())
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// toAPIReport converts a month's totals to their API form.
func toAPIReport(q totals.Query, summary *totals.Summary, now time.Time) *api.MonthlyReport {
	end := q.Month.AddDate(0, 1, 0)
	report := &api.MonthlyReport{
		Month: q.Month.Format(api.MonthLayout), AsOf: api.Time{Time: now}, InProgress: now.Before(end),
		Missing: describeMissingTotals(summary), Selected: q.Applications, Applications: []api.ReportRow{},
		Stale: slices.Sorted(slices.Values(slices.Concat(summary.Stale, summary.Unreachable))), HasGaps: len(summary.Gaps) > 0,
	}
	var total totals.Counts
	for i, counts := range summary.Days {
		day := q.Month.AddDate(0, 0, i)
		if (day.Before(end) && !day.After(now)) || counts != (totals.Counts{}) { // a leader's clock may be ahead
			row := toReportRow(counts, summary.Volumes.Days[i])
			row.Day = day.Format(time.DateOnly)
			report.Days = append(report.Days, row)
		}
		total = total.Plus(counts)
	}
	report.Total = toReportRow(total, summary.Volumes.Total)
	for name, counts := range summary.Applications {
		row := toReportRow(counts, summary.Volumes.Applications[name])
		row.Application = name
		report.Applications = append(report.Applications, row)
	}
	slices.SortFunc(report.Applications, func(a, b api.ReportRow) int {
		return cmp.Or(cmp.Compare(b.Accepted, a.Accepted), cmp.Compare(a.Application, b.Application))
	})
	return report
}

// toReportRow returns an unnamed row with the given counts and volume.
func toReportRow(c totals.Counts, v totals.Volume) api.ReportRow {
	row := api.ReportRow{
		Counts: c, Queued: c.Accepted - c.Delivered - c.Failed - c.Removed - c.Dropped - c.Sandboxed,
		BusiestMinute: optionalTime(v.PeakAt), Unmeasured: max(c.Messages-v.Messages, 0),
	}
	if v.Messages > 0 || row.Unmeasured == 0 {
		row.Bytes = &v.Bytes
		row.Peak = &v.Peak
	}
	return row
}

// describeMissingTotals returns the reasons why a summary may lack mail.
func describeMissingTotals(summary *totals.Summary) []string {
	const layout = "2006-01-02 15:04:05 MST"
	var reasons []string
	if len(summary.Unreachable) > 0 {
		reasons = append(reasons, "it lacks the mail of these shards, of which no replica responds: "+strings.Trim(fmt.Sprint(summary.Unreachable), "[]"))
	}
	if len(summary.Stale) > 0 {
		reasons = append(reasons,
			"it may lack the most recent mail of these shards, which have no reachable leader: "+strings.Trim(fmt.Sprint(summary.Stale), "[]"))
	}
	for _, gap := range summary.Gaps {
		until := gap.Until.UTC().Format(layout)
		switch gap.Cause {
		case totals.NotCounted:
			reasons = append(reasons, "mail that was accepted up to "+until+" is not counted, because the cluster had not enabled format version 12 yet")
		case totals.Restored:
			reasons = append(reasons, "the cluster was restored or recovered, so mail between "+gap.From.UTC().Format(layout)+" and "+until+" may be missing")
		case totals.ShardLost:
			reasons = append(reasons, "the cluster was recovered without some of its shards, whose mail up to "+until+" is missing")
		}
	}
	if summary.Overflowed {
		reasons = append(reasons, fmt.Sprintf("more than %d clients or applications sent mail on one day, so some of it is counted under %s or %s",
			totals.MaxNames, totals.OtherClients, totals.OtherApplications))
	}
	return reasons
}
