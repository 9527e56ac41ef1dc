package presenter

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Top is the data of the top senders page.
type Top struct {
	Headline     Line
	Kinds, Spans []Filter
	// Issues lists the names whose traffic differs markedly from the previous period.
	Issues []Issue
	// Kind is the heading of the name column.
	Kind    string
	Legend  string
	Columns []Column
	Rows    []TopRow
	Note    Line
}

// Column is a column heading, which links to the list sorted by it. Wide columns are hidden on phones.
type Column struct {
	Name, To string
	// Meaning says what the column counts.
	Meaning       string
	Current, Wide bool
}

// TopRow is one name and its counts.
type TopRow struct {
	Name  Line
	Cells []Cell
}

// Cell is a count and, optionally, that of the previous period.
type Cell struct {
	Text, Before string
	Wide         bool
}

// rankingKinds lists the groupings with their request values, button labels and column headings.
var rankingKinds = []struct{ by, button, head string }{
	{"sender", "Senders", "Sender"}, {"application", "Applications", "Application"},
	{"login", "Logins", "Login"}, {"client", "Clients", "Client"}, {"api-key", "API keys", "API key"},
	{"domain", "Domains", "Recipient domain"}, {"host", "Hosts", "Host"},
}

// column defines a numeric column. compared shows the previous period's value below it.
type column struct {
	name, order string
	value       func(*api.Counts) uint64
	compared    bool
}

// columns lists all numeric columns.
var columns = []column{
	{"Recipients", "recipients", func(c *api.Counts) uint64 { return c.Recipients }, true},
	{"Messages", "messages", func(c *api.Counts) uint64 { return c.Messages }, false},
	{"Delivered", "delivered", func(c *api.Counts) uint64 { return c.Delivered }, false},
	{"Median latency", "time", func(c *api.Counts) uint64 { return uint64(c.MedianMS) }, true},
	{"Rejected", "refused", func(c *api.Counts) uint64 { return c.Rejected }, true},
	{"Deferred", "deferred", func(c *api.Counts) uint64 { return c.Deferred }, false},
	{"Failed", "failed", func(c *api.Counts) uint64 { return c.Failed }, false},
	{"Bounced later", "bounces", func(c *api.Counts) uint64 { return c.Bounces }, false},
	{"Complaints", "complaints", func(c *api.Counts) uint64 { return c.Complaints }, false},
}

// columnMeanings explains the columns, by their order.
var columnMeanings = map[string]string{
	"recipients": "The addresses that the accepted messages are for.",
	"messages":   "The messages that this relay has accepted. One can have several recipients.",
	"delivered":  "The recipients for which the next server has accepted the mail.",
	"time":       "Half of the deliveries took at most this long.",
	"refused":    "How often this relay has refused a client’s mail. That mail was never queued.",
	"deferred":   "How often delivery to a recipient was postponed. One recipient can count many times.",
	"failed":     "The recipients for which this relay has given up.",
	"bounces":    "The reports that mail has failed after the next server had accepted it.",
	"complaints": "The reports that a recipient has marked mail as spam.",
}

// columnsOf returns the columns that are meaningful for a grouping.
func columnsOf(by string) []column {
	omitted := []string{"Median latency"}
	switch by {
	case "domain":
		omitted = []string{"Messages"}
	case "host":
		omitted = []string{"Recipients", "Messages", "Rejected", "Bounced later", "Complaints"}
	}
	return slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return slices.Contains(omitted, c.name) })
}

// text formats the column's value as a count or a latency.
func (c *column) text(counts *api.Counts) string {
	switch n := c.value(counts); {
	case c.order != "time":
		return FormatCount(n)
	case n > 0:
		return formatLatencyBound(n)
	}
	return "–"
}

// TopURL returns the path of the top senders page for q.
func TopURL(q api.TopRequest) string {
	values := url.Values{"by": {q.GroupBy}, "last": {q.Period}}
	if q.Order != "" {
		values.Set("order", q.Order)
	}
	return "/senders?" + values.Encode()
}

// maxTopRows is the number of names that the page lists.
const maxTopRows = 100

// NewTopPage builds the page of top senders or destinations.
func NewTopPage(c Clock, q api.TopRequest, top *api.TopResponse) Top {
	var out Top
	var periodPhrase string
	out.Spans, periodPhrase = spanFilters(q.Period, func(last string) string {
		return TopURL(api.TopRequest{GroupBy: q.GroupBy, Period: last, Order: q.Order})
	})
	for _, k := range rankingKinds {
		out.Kinds = append(out.Kinds, Filter{Name: k.button, To: TopURL(api.TopRequest{GroupBy: k.by, Period: q.Period}), Current: k.by == q.GroupBy})
		if k.by == q.GroupBy {
			out.Kind = k.head
		}
	}
	out.Headline = NewLine("Top senders in ", periodPhrase)
	if q.GroupBy == "domain" || q.GroupBy == "host" {
		out.Headline = NewLine("Top destinations in ", periodPhrase)
	}
	columns := columnsOf(q.GroupBy)
	for i, col := range columns {
		current := col.order == cmp.Or(q.Order, columns[0].order)
		out.Columns = append(out.Columns, Column{
			Name: col.name, Meaning: columnMeanings[col.order], To: TopURL(api.TopRequest{GroupBy: q.GroupBy, Period: q.Period, Order: col.order}),
			Current: current, Wide: (i > 0 && !current && !col.compared) || (i > 1 && !current && q.Order != ""),
		})
	}
	// If the previous period is empty, the cluster may not have existed then, so do not compare.
	hasPrevious := slices.ContainsFunc(top.Rows, func(r api.TopRow) bool { return r.Previous != nil && *r.Previous != api.Counts{} })
	for i := range top.Rows[:min(len(top.Rows), maxTopRows)] {
		r := &top.Rows[i]
		row := TopRow{Name: NewLine(NameLink(ChartsURL(q.GroupBy, r.Name, q.Period), displayName(r.Name)))}
		for j, col := range columns {
			cell := Cell{Text: col.text(&r.Counts), Wide: out.Columns[j].Wide}
			if hasPrevious && col.compared && r.Previous != nil {
				cell.Before = col.text(r.Previous)
			}
			row.Cells = append(row.Cells, cell)
		}
		out.Rows = append(out.Rows, row)
	}
	out.Note = NewLine("Counted from ", c.At(top.Since.Time), " to ", c.WithSeconds(top.AsOf.Time), ".")
	if hasPrevious {
		out.Issues = anomalies(q, top)
		out.Legend = "The smaller figures are for the previous " + q.Period + "."
	}
	if top.NameCount > maxTopRows {
		out.Note = NewLine(out.Note, " Showing the top ", maxTopRows, " of ", FormatCount(uint64(top.NameCount)), ".")
	}
	out.Note = NewLine(out.Note, partialNote(top.Partial))
	return out
}

// anomalies lists senders whose volume has doubled, or destinations whose latency has quadrupled. It ignores
// small values.
func anomalies(q api.TopRequest, top *api.TopResponse) (all []Issue) {
	const minCount, minLatencyMS, maxIssues = 20, 1000, 5
	byDestination := q.GroupBy == "domain" || q.GroupBy == "host"
	total := uint64(0)
	for i := range top.Rows {
		total += top.Rows[i].Recipients
	}
	for i := range top.Rows {
		r := &top.Rows[i]
		issue := Issue{
			Class: "deferred", Link: NewLine(TextLink(ChartsURL(q.GroupBy, r.Name, map[string]string{"hour": "day", "day": "week"}[q.Period]), "View charts")),
		}
		switch previous := r.Previous; {
		case previous == nil || len(all) == maxIssues:
			continue
		case byDestination && previous.MedianMS > 0 && r.MedianMS >= max(4*previous.MedianMS, minLatencyMS):
			issue.Title = NewLine(Untrusted(displayName(r.Name)), " is slower than in the previous ", q.Period)
			issue.Text = NewLine(": median latency is ", formatLatencyBound(uint64(r.MedianMS)),
				", up from ", formatLatencyBound(uint64(previous.MedianMS)), ".")
		case !byDestination && r.Recipients >= 2*previous.Recipients+max(minCount, total/100):
			issue.Title = NewLine(Untrusted(displayName(r.Name)), " sent more than in the previous ", q.Period)
			issue.Text = NewLine(": ", FormatCount(r.Recipients), " recipients, up from ", FormatCount(previous.Recipients), ".")
		default:
			continue
		}
		all = append(all, issue)
	}
	return all
}

// displayName converts a Punycode domain in name to Unicode. Statistics store domains in their ASCII form. It also
// explains the null sender and the relay's own application.
func displayName(name string) string {
	switch name {
	case "<>":
		return "<> (null sender)"
	case mail.RelayApplication().String():
		return name + " (the relay’s own mail, such as bounces)"
	}
	at := strings.LastIndexByte(name, '@') + 1
	if domain, err := idna.Display.ToUnicode(name[at:]); err == nil && strings.Contains(name[at:], "xn--") {
		return name[:at] + domain
	}
	return name
}
