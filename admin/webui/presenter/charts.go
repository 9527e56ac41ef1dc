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
	// Outcomes is the main chart, which the other Charts follow.
	Outcomes *Chart
	Charts   []*Chart
	Note     Line
}

// spans lists the periods with their button labels and wording in sentences.
var spans = []struct{ last, button, description string }{
	{"hour", "Hour", "the last hour"}, {"day", "Day", "the last 24 hours"}, {"week", "Week", "the last week"},
}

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
	out.Actions = []Button{
		{Name: "Top senders", To: TopURL(api.TopRequest{GroupBy: "sender", Period: q.Period})}, {Name: "Rejected mail", To: SearchURL("is:refused")},
	}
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
	out.Outcomes = outcomeChart(c, q.Kind, data)
	out.Note = NewLine("Data as of ", c.WithSeconds(data.AsOf.Time), ". The pale bars count the recipients of newly accepted mail. A recipient counts as deferred at each attempt.")
	if q.Period == api.PeriodLive {
		out.Headline = NewLine("All mail in the last 15 minutes")
		out.Charts = liveCharts(c, data)
		out.Actions[0].To = TopURL(api.TopRequest{GroupBy: "sender", Period: "hour"})
		return out
	}
	f := newChartFrame(c, data)
	out.Charts = []*Chart{f.queueChart(), f.latencyChart(&data.Total)}
	if q.Kind != "host" {
		out.Charts = append(out.Charts, f.countChart("Rejections", rejectedSeries))
	}
	out.Note = NewLine(out.Note, " Latencies are rounded up, by at most a factor of two, and a bar of several hours shows the slowest hour.")
	out.Note = NewLine(out.Note, partialNote(data.Partial))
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

// outcomeChart builds the chart of recipients by outcome, for the period of data. It returns nil without data.
func outcomeChart(c Clock, kind string, data *api.Chart) *Chart {
	if data == nil || len(data.Points) == 0 {
		return nil
	}
	f := newChartFrame(c, data)
	chart := f.flowChart(kind)
	chart.Sentence += f.describeLeaderChanges() + f.describeStart(data.CountedSince.Time)
	return chart
}

// dayChart builds the mail flow chart of the last 24 hours for use on other pages. It returns nil if there is
// no data or no mail.
func dayChart(c Clock, kind string, data *api.Chart) *Chart {
	if data == nil || len(data.Points) == 0 || data.Total.Recipients+data.Total.Delivered == 0 {
		return nil
	}
	chart := outcomeChart(c, kind, data)
	chart.Sentence += " Data as of " + c.WithSeconds(data.AsOf.Time) + "."
	return chart
}
