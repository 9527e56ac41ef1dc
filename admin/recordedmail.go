package admin

import (
	"context"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/queue/totals"
)

// recordedMailTimeout leaves most of applicationTimeout to the statistics.
const recordedMailTimeout = 2 * time.Second

// recordedMail holds what the replicated totals prove about the mail of a period that ends now. The statistics are saved only
// at intervals, so they lack the latest mail after a crash of all replicas.
type recordedMail struct {
	since time.Time
	// counts holds lower bounds, by application.
	counts map[string]totals.Counts
	// isComplete is false if a shard's leader has not responded.
	isComplete bool
}

// readRecordedMail returns the number of messages of each application in a span that includes the current day. If name
// is set, it covers only that application, and adds the recipients of its messages of the current day.
func (s *applicationReporter) readRecordedMail(ctx context.Context, name string, span stats.Span) recordedMail {
	ctx, cancel := context.WithTimeout(ctx, recordedMailTimeout)
	defer cancel()
	now := s.queue.Now().UTC()
	recorded := recordedMail{since: span.Start(now), counts: map[string]totals.Counts{}, isComplete: true}
	q := totals.Query{Since: recorded.since}
	if name != "" {
		q.Applications = []string{name}
	}
	for q.Month = totals.MonthOf(q.Since); !q.Month.After(now); q.Month = q.Month.AddDate(0, 1, 0) {
		summary, err := s.queue.MonthlyTotals(ctx, q)
		if err != nil || len(summary.Stale)+len(summary.Unreachable) > 0 {
			recorded.isComplete = false
		}
		for application, n := range summary.Recent {
			recorded.counts[application] = recorded.counts[application].Plus(totals.Counts{Messages: n})
		}
		if today := summary.Days[now.Day()-1]; name != "" && q.Month.Equal(totals.MonthOf(now)) && today.Messages > 0 {
			today.Messages = max(today.Messages, recorded.counts[name].Messages)
			recorded.counts[name] = today
		}
	}
	return recorded
}

// raiseCounts raises the counts in c to their lower bounds, and reports whether any was too low.
func raiseCounts(c *api.Counts, bounds totals.Counts) (raised bool) {
	raise := func(count *uint64, bound int64) {
		if bound > int64(*count) {
			*count = uint64(bound)
			raised = true
		}
	}
	raise(&c.Messages, bounds.Messages)
	raise(&c.Recipients, bounds.Accepted)
	raise(&c.Delivered, bounds.Delivered)
	raise(&c.Failed, bounds.Failed)
	return raised
}
