package sim_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	netmail "net/mail"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
	"quorumta/smtp/smtptest"
)

// tally holds the counts of one name. All but messages count recipients.
type tally struct{ messages, accepted, delivered, failed, removed, queued, dropped, sandboxed int64 }

// figureName is a name within a grouping, such as a domain. The zero value stands for all mail.
type figureName struct{ by, name string }

// expectation holds the counts that follow from the states of all recipients, which it checks against the next hop.
type expectation struct {
	log *runLog
	// copies compares what the next hop has received with what the histories account for.
	copies  map[arrival]*copyCount
	tallies map[figureName]tally
	// states counts the recipients by state, and queued the queued messages.
	states map[summary.State]int
	queued uint64
}

// check compares every node's figures with the messages' histories, and those with the next hop.
func (f *figures) check(c *Cluster, hop *smtptest.NextHop) {
	want := &expectation{log: c.log, copies: map[arrival]*copyCount{}, tallies: map[figureName]tally{}, states: map[summary.State]int{}}
	for _, m := range hop.Messages() {
		header := mustSucceed(netmail.ReadMessage(strings.NewReader(m.Content))).Header
		for _, to := range m.To {
			want.copiesOf(header.Get("Message-ID"), to).received++
		}
	}
	f.mu.Lock()
	accepted := maps.Clone(f.accepted)
	f.mu.Unlock()
	for id, r := range accepted {
		show, err := c.process(c.names[0]).admin.Call(c.t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
		switch a := r.Event.(*event.Accepted); {
		case errors.Is(err, api.ErrNotFound) && a.Cause != "": // the DSN of a failure that had no effect
		case err != nil:
			c.log.complain("show %s: %v", id, err)
		default:
			want.addMessage(r, show)
			want.checkReaders(c.process(c.names[int(id.Shard())%len(c.names)]).admin, a, show)
		}
	}
	want.checkCopies()
	c.t.Logf("%d messages, with the recipients %v", len(accepted), want.states)
	for _, state := range []summary.State{summary.Delivered, summary.Failed, summary.Expanded, summary.Dropped, summary.Sandboxed} {
		if want.states[state] == 0 {
			c.log.complain("no recipient is %s, so the run shows too little", state)
		}
	}
	for _, name := range c.names {
		node := &nodeFigures{expectation: want, cluster: c, name: name, client: c.process(name).admin}
		node.checkCharts()
		node.checkRankings()
		node.checkReports()
		node.checkQueue()
		node.checkLists()
	}
}

// add applies a change to the tallies of the names.
func (e *expectation) add(names []figureName, change func(*tally)) {
	for _, name := range names {
		t := e.tallies[name]
		change(&t)
		e.tallies[name] = t
	}
}

// addMessage counts a message and its recipients.
func (e *expectation) addMessage(accepted state.Record, show *api.ShowResponse) {
	a := accepted.Event.(*event.Accepted)
	month := accepted.At.UTC().Format(api.MonthLayout)
	application := func(name string) []figureName {
		return []figureName{{}, {"day", accepted.At.UTC().Format(time.DateOnly)}, {"application", name}, {month, name}}
	}
	origin := append(application(a.Originator().String()),
		figureName{"sender", cmp.Or(a.Envelope.From.String(), "<>")}, figureName{"app", a.Application.Name}, figureName{"client", a.Client.IP})
	e.add(origin, func(t *tally) { t.messages++ })
	if show.Message != nil {
		e.queued++
	}
	for _, r := range show.Recipients {
		e.states[r.State]++
		if r.State == "expanded" {
			continue
		}
		names := origin
		if r.Copy || r.Caught {
			names = application(mail.RelayApplication().String())
		}
		e.add(append(slices.Clip(names), figureName{"domain", parse(r.Address).Domain}), func(t *tally) {
			t.accepted++
			switch r.State {
			case "delivered":
				t.delivered++
			case "failed", "expired", "bounced":
				t.failed++
			case "dropped":
				t.dropped++
			case "sandboxed":
				t.sandboxed++
			case "removed":
				t.removed++
			default:
				t.queued++
			}
		})
	}
}

// nodeFigures compares the figures of one node with the expectation.
type nodeFigures struct {
	*expectation
	cluster *Cluster
	name    string
	client  *api.Client
}

// compare complains if a figure is not the expected one.
func (n *nodeFigures) compare(what string, got, want any) {
	if got != want {
		n.log.complain("%s on %s: got %+v, want %+v", what, n.name, got, want)
	}
}

// compareCounts compares statistics, which count only the delivered and the failed recipients.
func (n *nodeFigures) compareCounts(what string, name figureName, c api.Counts) {
	want := n.tallies[name]
	got := tally{int64(c.Messages), int64(c.Recipients), int64(c.Delivered), int64(c.Failed), want.removed, want.queued, want.dropped, want.sandboxed}
	if name.by == "domain" { // only envelopes count as messages
		got.messages = 0
	}
	n.compare(fmt.Sprint(what, " ", name), got, want)
}

// checkCharts compares the totals of the charts, and the sums of their points.
func (n *nodeFigures) checkCharts() {
	requests := []api.ChartRequest{{Period: api.PeriodLive}, {Period: "hour"}, {Period: "week"}, {Period: "hour", Kind: "sender", Name: "<>"}}
	for name := range n.tallies {
		if name.by == "application" || name.by == "domain" {
			requests = append(requests, api.ChartRequest{Period: "hour", Kind: name.by, Name: name.name})
		}
	}
	for _, q := range requests {
		chart := mustSucceed(n.client.Call(n.cluster.t.Context(), api.ProcChartShow, q))
		name := figureName{q.Kind, q.Name}
		if q.Period == api.PeriodLive { // it counts no messages
			chart.Total.Messages = uint64(n.tallies[name].messages)
		}
		n.compareCounts("the chart of the last "+q.Period, name, chart.Total)
		sum := api.Counts{Messages: chart.Total.Messages}
		for i := range chart.Points {
			sum.AddFlow(&chart.Points[i].Counts)
		}
		n.compareCounts("the points of the last "+q.Period, name, sum)
	}
	host := mustSucceed(n.client.Call(n.cluster.t.Context(), api.ProcChartShow, api.ChartRequest{Kind: "host", Name: figureHop}))
	n.compare("the deliveries to the host", int64(host.Total.Delivered), n.tallies[figureName{}].delivered)
}

// checkRankings compares the rows of the senders and applications pages.
func (n *nodeFigures) checkRankings() {
	for _, by := range []string{"sender", "application", "app", "client", "domain"} {
		for _, last := range []string{"hour", "day"} {
			rows := map[figureName]api.Counts{}
			for name := range n.tallies {
				if name.by == by && name.name != "" {
					rows[name] = api.Counts{}
				}
			}
			for _, row := range mustSucceed(n.client.Call(n.cluster.t.Context(),
				api.ProcTopList, api.TopRequest{GroupBy: by, Period: last, Limit: 1000})).Rows {
				rows[figureName{by, row.Name}] = row.Counts
			}
			for name, counts := range rows {
				n.compareCounts("the ranking of the last "+last, name, counts)
			}
		}
	}
}

// checkReports compares the reports of the month that has ended and of the one that has begun.
func (n *nodeFigures) checkReports() {
	tallyOf := func(r api.ReportRow) tally {
		return tally{r.Messages, r.Accepted, r.Delivered, r.Failed, r.Removed, r.Queued, r.Dropped, r.Sandboxed}
	}
	for _, month := range []struct {
		name, day  string
		days       int
		inProgress bool
	}{{"2000-01", "2000-01-31", 31, false}, {"2000-02", "2000-02-01", 1, true}} {
		report := mustSucceed(n.client.Call(n.cluster.t.Context(), api.ProcReportShow, api.ReportRequest{Month: month.name}))
		if len(report.Days) != month.days || report.InProgress != month.inProgress || report.Total.Messages == 0 || len(report.Missing) > 0 {
			n.log.complain("the report of %s on %s is %+v", month.name, n.name, report)
		}
		n.compare("the report of "+month.name, tallyOf(report.Total), n.tallies[figureName{"day", month.day}])
		if total := report.Total; total.Unmeasured > 0 || total.Peak == nil || *total.Peak < 1 || *total.Peak > total.Messages {
			n.log.complain("the report of %s on %s has not measured its messages: %+v", month.name, n.name, total)
		}
		for _, row := range report.Days {
			n.compare("the report of "+row.Day, tallyOf(row), n.tallies[figureName{"day", row.Day}])
		}
		for _, row := range report.Applications {
			n.compare("the report of "+month.name+" for "+row.Application, tallyOf(row), n.tallies[figureName{month.name, row.Application}])
		}
	}
}

// checkQueue compares the queue counts.
func (n *nodeFigures) checkQueue() {
	ctx := n.cluster.t.Context()
	all := mustSucceed(n.client.Call(ctx, api.ProcQueueCount, api.CountRequest{}))
	n.compare("the queued and the held messages", [2]uint64{all.Total, all.Held}, [2]uint64{n.queued, n.queued})
	points := mustSucceed(n.client.Call(ctx, api.ProcChartShow, api.ChartRequest{Period: "hour"})).Points
	n.compare("the chart of the queue", *points[len(points)-1].Queue, n.queued)
	queued := map[string]int64{}
	for _, group := range mustSucceed(n.client.Call(ctx, api.ProcQueueCount, api.CountRequest{GroupBy: "domain"})).Ages.Groups {
		for _, count := range group.Recipients {
			queued[group.Name] += int64(count)
		}
	}
	for name, want := range n.tallies {
		if name.by == "domain" {
			n.compare("the queued recipients of "+name.name, queued[name.name], want.queued)
		}
	}
}

// checkLists compares the figures of each application with the lists that they open.
func (n *nodeFigures) checkLists() {
	for _, name := range []string{"shop", "news"} {
		want := n.tallies[figureName{"application", name}]
		for terms, figure := range map[string]int64{
			"": want.accepted, "is:delivered": want.delivered, "is:failed": want.failed, "is:dropped": want.dropped, "is:sandboxed": want.sandboxed,
		} {
			query := "application:" + name + " -is:generated " + terms
			found := mustSucceed(n.client.Call(n.cluster.t.Context(), api.ProcMessageSearch, api.SearchRequest{Query: query, Limit: 1000})).Messages
			recipients := int64(0)
			for i := range found {
				recipients += int64(found[i].Matched)
			}
			n.compare("the recipients of "+query, recipients, figure)
			if terms == "" {
				n.compare("the messages of "+query, int64(len(found)), want.messages)
			}
		}
	}
}
