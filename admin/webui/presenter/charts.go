package presenter

import (
	"net/url"
	"slices"

	"quorumta/admin/api"
)

// Charts is the data of the charts page, for all mail or for one name.
type Charts struct {
	Headline Line
	Spans    []Filter
	Actions  []Button
	Charts   []*Chart
	Note     Line
}

// spans lists the periods with their button labels and wording in sentences.
var spans = []struct{ last, button, description string }{{"hour", "Hour", "the last hour"}, {"day", "Day", "the last 24 hours"}, {"week", "Week", "the last week"}}

// spanFilters returns the buttons for choosing a period, and the wording of the chosen one.
func spanFilters(period string, to func(period string) string) (list []Filter, description string) {
	for _, s := range spans {
		list = append(list, Filter{Name: s.button, To: to(s.last), Current: s.last == period})
		if s.last == period {
			description = s.description
		}
	}
	return list, description
}

// subjectLabels maps each chart subject to its headline wording and search key.
var subjectLabels = map[string]struct{ description, key string }{
	"domain": {"Mail to ", "to"}, "host": {"Mail through host ", "host"}, "client": {"Mail from client ", "client"},
	"login": {"Mail from user ", "login"}, "sender": {"Mail from ", "from"}, "api-key": {"Mail from API key ", "api-key"},
	"application": {"Mail from application ", "application"},
}

// ChartsURL returns the path of the charts for a name, or for all mail if of is "".
func ChartsURL(kind, name, period string) string {
	if kind == "" {
		return "/charts?last=" + period
	}
	return "/charts?" + url.Values{"of": {kind}, "name": {name}, "last": {period}}.Encode()
}

// NewChartsPage builds the charts page. canOperate is whether the user can perform actions.
func NewChartsPage(c Clock, q api.ChartRequest, data *api.Chart, canOperate bool) Charts {
	var out Charts
	var periodPhrase string
	out.Spans, periodPhrase = spanFilters(q.Period, func(last string) string { return ChartsURL(q.Kind, q.Name, last) })
	out.Headline = NewLine("All mail in ", periodPhrase)
	out.Actions = []Button{{Name: "Top senders", To: TopURL(api.TopRequest{GroupBy: "sender", Period: q.Period})}, {Name: "Rejected mail", To: SearchURL("is:refused")}}
	if w, named := subjectLabels[q.Kind]; named {
		term := Term(w.key, q.Name)
		out.Headline = NewLine(w.description, Untrusted(displayName(q.Name)), " in ", periodPhrase)
		out.Actions = []Button{{Name: "View messages", To: SearchURL(term)}}
		if q.Kind != "host" {
			out.Actions = append(out.Actions, Button{Name: "Rejected mail", To: SearchURL(term + " is:refused")})
		}
		if q.Kind == "domain" || q.Kind == "host" {
			out.Actions = append(out.Actions, Button{Name: "View destination", To: SiteURL(q.Name)})
		} else if canOperate {
			out.Actions = append(out.Actions, suspendButtons(term)...)
		}
	}
	if q.Kind == "" {
		out.Spans = slices.Insert(out.Spans, 0, Filter{Name: "15 minutes", To: ChartsURL("", "", api.PeriodLive), Current: q.Period == api.PeriodLive})
	}
	if q.Period == api.PeriodLive {
		out.Headline = NewLine("All mail in the last 15 minutes")
		out.Charts = liveCharts(c, data)
		out.Actions[0].To = TopURL(api.TopRequest{GroupBy: "sender", Period: "hour"})
		out.Note = NewLine("Data as of ", c.WithSeconds(data.AsOf.Time), ". The last bar is hollow because its interval is still in progress.")
		return out
	}
	f := newChartFrame(c, data)
	out.Charts = []*Chart{f.queueChart(), f.flowChart(q.Kind), f.countChart("Deferred and failed recipients", deferredSeries, failedSeries), f.latencyChart(&data.Total)}
	if q.Kind != "host" {
		out.Charts = append(out.Charts, f.countChart("Rejections", rejectedSeries))
	}
	out.Note = NewLine("Data as of ", c.WithSeconds(data.AsOf.Time), ". The last bar is hollow because its interval is still in progress. Latencies are rounded up, by at most a factor of two.", partialNote(data.Partial))
	return out
}

// NameApplications says in the headline that the charts of all mail cover only the given applications.
func (c *Charts) NameApplications(applications []string, period string) {
	var names []Piece
	for _, name := range applications {
		names = append(names, Untrusted(name))
	}
	_, periodPhrase := spanFilters(period, func(string) string { return "" })
	c.Headline = NewLine("Mail from ", joinList(maxShownNames, names), " in ", periodPhrase)
}

// partialNote returns a warning about incomplete counts if partial is set, and "" otherwise.
func partialNote(partial bool) string {
	if partial {
		return " Some intervals had too many distinct names to track, so small counts may be too low."
	}
	return ""
}

// dayChart builds the mail flow chart of the last 24 hours for use on other pages. It returns nil if there is
// no data or no mail.
func dayChart(c Clock, kind string, data *api.Chart) *Chart {
	if data == nil || len(data.Points) == 0 || data.Total.Recipients+data.Total.Delivered == 0 {
		return nil
	}
	f := newChartFrame(c, data)
	chart := f.flowChart(kind)
	chart.Sentence += " Data as of " + c.WithSeconds(data.AsOf.Time) + "."
	return chart
}

// dayOutcomes summarizes the latency, failures and rejections of the last 24 hours.
func dayOutcomes(data *api.Chart) (all []Outcome) {
	if data == nil {
		return nil
	}
	t := &data.Total
	if t.MedianMS > 0 {
		all = append(all, Outcome{stateDelivered, NewLine("with a median latency of ", formatLatencyBound(uint64(t.MedianMS)), ", p95 ", formatLatencyBound(uint64(t.P95MS)))})
	}
	if t.Failed > 0 {
		all = append(all, Outcome{stateFailed, NewLine("for ", TextLink(SearchURL("is:failed since:1d"), Plural(t.Failed, "recipient", "recipients")))})
	}
	if t.Rejected > 0 {
		all = append(all, Outcome{stateRejected, NewLine(TextLink(SearchURL("is:refused since:1d"), Plural(t.Rejected, "time", "times")))})
	}
	return all
}
