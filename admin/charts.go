package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/admin/rejectlog"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/queue"
)

// Records holds the stores that a node keeps in addition to the message history. All fields are required.
type Records struct {
	Stats      *stats.Collector
	Rejections *rejectlog.Log
	Discards   *rejectlog.Log
	Audit      *audit.Trail
	Drops      DropSearch
}

// parseChartSpan parses the period of a chart request, "day" by default.
func parseChartSpan(period string) (stats.Span, error) {
	span, ok := stats.ParseSpan(cmp.Or(period, "day"))
	if !ok {
		return span, invalidArgumentf("unknown period %q; use hour, day or week", period)
	}
	return span, nil
}

// statistics serves the charts, rankings and reports about past mail.
type statistics struct {
	node              *cluster.Node
	queue             *queue.Queue
	stats             *stats.Collector
	messages          *messageReader
	resolveName       stats.NameResolver
	newClientExaminer func() ClientExaminer
}

// chart returns mail counts over time, for all mail or for one domain, host, client, login, sender or
// application.
func (s *statistics) chart(ctx context.Context, q *api.ChartRequest) (*api.Chart, error) {
	if q.Period == api.PeriodLive {
		return s.liveChart(ctx, q)
	}
	span, err := parseChartSpan(q.Period)
	if err != nil {
		return nil, err
	}
	kind, ok := stats.ParseKind(q.Kind)
	if !ok || (q.Kind == "") != (q.Name == "") {
		return nil, invalidArgumentf("invalid chart filter; give both a type (domain, host, client, login, sender, application or app) and a name, or neither to chart all mail")
	}
	series, err := s.stats.Series(ctx, stats.NameOf(kind, q.Name), span)
	if err != nil {
		return nil, err
	}
	return toAPIChart(series, span), nil
}

// toAPIChart converts the counts of a span to their API form.
func toAPIChart(series stats.Series, span stats.Span) *api.Chart {
	out := &api.Chart{StepSeconds: int(span.Step / time.Second), AsOf: api.Time{Time: series.AsOf}, Partial: series.Partial}
	var total stats.Row
	for i := range series.Rows {
		r := &series.Rows[i]
		p := api.ChartPoint{At: api.Time{Time: series.Since.Add(time.Duration(i) * span.Step)}, Counts: toAPICounts(r)}
		if r[stats.Sampled] > 0 {
			p.Queue = new(uint64(r[stats.Queue]))
		}
		out.Points = append(out.Points, p)
		total.Add(r)
	}
	out.Total = toAPICounts(&total)
	return out
}

// liveChart returns the counts of all mail for each second of the last 15 minutes.
func (s *statistics) liveChart(ctx context.Context, q *api.ChartRequest) (*api.Chart, error) {
	if q.Kind != "" || q.Name != "" {
		return nil, invalidArgumentf("the period %q cannot be combined with a filter; remove the filter, or use hour, day or week", api.PeriodLive)
	}
	seconds, now, err := s.stats.Live(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.Chart{StepSeconds: 1, AsOf: api.Time{Time: now}, Points: make([]api.ChartPoint, len(seconds))}
	if since := s.stats.LiveSince(); now.Sub(since) < stats.LiveSpan {
		out.CountedSince = api.Time{Time: since}
	}
	for i, t := range seconds {
		out.Points[i] = api.ChartPoint{
			At: api.Time{Time: time.Unix(now.Unix()-int64(len(seconds)-1-i), 0)}, NewLeaders: t.NewLeaders,
			Recipients: t.Accepted, Delivered: t.Delivered, Deferred: t.Deferred, Failed: t.Failed, Rejected: t.Rejected,
		}
		out.Total.AddFlow(&out.Points[i].Counts)
	}
	return out, nil
}

// toAPICounts converts a statistics row to its API form. A nil row yields zero counts.
func toAPICounts(r *stats.Row) api.Counts {
	if r == nil {
		return api.Counts{}
	}
	return api.Counts{
		Messages: uint64(r[stats.Messages]), Recipients: uint64(r[stats.Recipients]), Bytes: uint64(r[stats.Bytes]),
		Delivered: uint64(r[stats.Delivered]), Deferred: uint64(r[stats.Deferred]), Failed: uint64(r[stats.Failed]),
		Rejected: uint64(r[stats.Rejected]), Bounces: uint64(r[stats.Bounces]), Complaints: uint64(r[stats.Complaints]),
		MedianMS: r.Percentile(0.5).Milliseconds(), P95MS: r.Percentile(0.95).Milliseconds(),
	}
}

// sortKeys maps each sort order of the top list to its value. Hosts have no count of accepted recipients, so
// delivered and failed recipients stand in for it.
var sortKeys = map[string]func(*api.Counts) uint64{
	"recipients": func(c *api.Counts) uint64 { return cmp.Or(c.Recipients, c.Delivered+c.Failed) },
	"messages":   func(c *api.Counts) uint64 { return c.Messages },
	"bytes":      func(c *api.Counts) uint64 { return c.Bytes },
	"delivered":  func(c *api.Counts) uint64 { return c.Delivered },
	"refused":    func(c *api.Counts) uint64 { return c.Rejected },
	"deferred":   func(c *api.Counts) uint64 { return c.Deferred },
	"failed":     func(c *api.Counts) uint64 { return c.Failed },
	"bounces":    func(c *api.Counts) uint64 { return c.Bounces },
	"complaints": func(c *api.Counts) uint64 { return c.Complaints },
	"time":       func(c *api.Counts) uint64 { return uint64(c.MedianMS) },
}

// rankAll ranks the logins, clients, senders, applications, domains or hosts by their mail counts.
func (s *statistics) rankAll(ctx context.Context, q *api.TopRequest) (*api.TopResponse, error) {
	return s.rankVisible(ctx, q, func(string) bool { return true })
}

// rankVisible ranks the names of the requested kind by their counts in a period, omitting those that visible rejects.
func (s *statistics) rankVisible(ctx context.Context, q *api.TopRequest, visible func(name string) bool) (*api.TopResponse, error) {
	span, err := parseChartSpan(q.Period)
	kind, ok := stats.ParseKind(q.GroupBy)
	order := sortKeys[cmp.Or(q.Order, "recipients")]
	switch {
	case err != nil:
		return nil, err
	case !ok || kind == stats.All:
		return nil, invalidArgumentf("cannot group by %q; use application, login, client, sender, api-key, domain or host", q.GroupBy)
	case order == nil:
		return nil, invalidArgumentf("cannot sort by %q; use recipients, messages, bytes, delivered, refused, deferred, failed, bounces, complaints or time", q.Order)
	case q.Limit < 0 || q.Limit > maxPageLimit:
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	totals, err := s.stats.Totals(ctx, kind, span)
	if err != nil {
		return nil, err
	}
	out := &api.TopResponse{Rows: []api.TopRow{}, Since: api.Time{Time: totals.Since}, AsOf: api.Time{Time: totals.AsOf}, Partial: totals.Partial}
	for _, n := range s.node.Nodes() {
		if !n.Alive {
			out.Down = append(out.Down, n.Name)
		}
	}
	for name, r := range totals.Current {
		row := api.TopRow{Name: name, Counts: toAPICounts(r)}
		if totals.Previous != nil {
			row.Previous = new(toAPICounts(totals.Previous[name]))
		}
		if visible(name) && row.Counts != (api.Counts{}) { // skip names that only had queued mail
			out.Rows = append(out.Rows, row)
		}
	}
	slices.SortFunc(out.Rows, func(a, b api.TopRow) int {
		return cmp.Or(cmp.Compare(order(&b.Counts), order(&a.Counts)), cmp.Compare(b.Recipients, a.Recipients),
			cmp.Compare(b.Rejected, a.Rejected), cmp.Compare(a.Name, b.Name))
	})
	out.NameCount = len(out.Rows)
	out.Rows = out.Rows[:min(len(out.Rows), cmp.Or(q.Limit, 20))]
	return out, nil
}
