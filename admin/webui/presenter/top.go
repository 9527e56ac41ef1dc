package presenter

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"quorumta/admin/api"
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
	Name, To      string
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

// countedKinds lists the groupings with their request values, button labels and column headings.
var countedKinds = []struct{ by, button, head string }{
	{"sender", "Senders", "Sender"}, {"application", "Applications", "Application"},
	{"login", "Users", "Authenticated user"}, {"client", "Clients", "Client"}, {"app", "API keys", "API key"},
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
	{"Rejected", "refused", func(c *api.Counts) uint64 { return c.Refused }, true},
	{"Deferred", "deferred", func(c *api.Counts) uint64 { return c.Deferred }, false},
	{"Failed", "failed", func(c *api.Counts) uint64 { return c.Failed }, false},
	{"Bounced later", "bounces", func(c *api.Counts) uint64 { return c.Bounces }, false},
	{"Complaints", "complaints", func(c *api.Counts) uint64 { return c.Complaints }, false},
}

// columnsOf returns the columns that are meaningful for a grouping.
func columnsOf(by string) []column {
	left := []string{"Median latency"}
	switch by {
	case "domain":
		left = []string{"Messages"}
	case "host":
		left = []string{"Recipients", "Messages", "Rejected", "Bounced later", "Complaints"}
	}
	return slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return slices.Contains(left, c.name) })
}

// text formats the column's value as a count or a latency.
func (c *column) text(counts *api.Counts) string {
	switch n := c.value(counts); {
	case c.order != "time":
		return Count(n)
	case n > 0:
		return formatLatencyBound(n)
	}
	return "–"
}

// TopURL returns the path of the top senders page for q.
func TopURL(q api.TopRequest) string {
	values := url.Values{"by": {q.By}, "last": {q.Last}}
	if q.Order != "" {
		values.Set("order", q.Order)
	}
	return "/senders?" + values.Encode()
}

// maxTopRows is the number of names that the page lists.
const maxTopRows = 100

// TopOf builds the page of top senders or destinations.
func TopOf(c Clock, q api.TopRequest, top *api.TopResponse) Top {
	var out Top
	var during string
	out.Spans, during = spanFilters(q.Last, func(last string) string { return TopURL(api.TopRequest{By: q.By, Last: last, Order: q.Order}) })
	for _, k := range countedKinds {
		out.Kinds = append(out.Kinds, Filter{Name: k.button, To: TopURL(api.TopRequest{By: k.by, Last: q.Last}), Current: k.by == q.By})
		if k.by == q.By {
			out.Kind = k.head
		}
	}
	out.Headline = Of("Top senders in ", during)
	if q.By == "domain" || q.By == "host" {
		out.Headline = Of("Top destinations in ", during)
	}
	list := columnsOf(q.By)
	for i, col := range list {
		current := col.order == cmp.Or(q.Order, list[0].order)
		out.Columns = append(out.Columns, Column{Name: col.name, To: TopURL(api.TopRequest{By: q.By, Last: q.Last, Order: col.order}), Current: current, Wide: i > 0 && !current && !col.compared || i > 1 && !current && q.Order != ""})
	}
	// If the previous period is empty, the cluster may not have existed then, so do not compare.
	earlier := slices.ContainsFunc(top.Rows, func(r api.TopRow) bool { return r.Before != nil && *r.Before != api.Counts{} })
	for i := range top.Rows[:min(len(top.Rows), maxTopRows)] {
		r := &top.Rows[i]
		row := TopRow{Name: Of(NameLink(ChartsURL(q.By, r.Name, q.Last), displayName(r.Name)))}
		for j, col := range list {
			cell := Cell{Text: col.text(&r.Counts), Wide: out.Columns[j].Wide}
			if earlier && col.compared && r.Before != nil {
				cell.Before = col.text(r.Before)
			}
			row.Cells = append(row.Cells, cell)
		}
		out.Rows = append(out.Rows, row)
	}
	out.Note = Of("Counted from ", c.At(top.Since.Time), " to ", c.WithSeconds(top.AsOf.Time), ".")
	if earlier {
		out.Issues, out.Legend = anomalies(q, top), "The smaller figures are for the previous "+q.Last+"."
	}
	if top.Names > maxTopRows {
		out.Note = Of(out.Note, " Showing the top ", maxTopRows, " of ", Count(uint64(top.Names)), ".")
	}
	out.Note = Of(out.Note, partialNote(top.Partial))
	return out
}

// anomalies lists senders whose volume has doubled, or destinations whose latency has quadrupled. It ignores
// small values.
func anomalies(q api.TopRequest, top *api.TopResponse) (all []Issue) {
	const minCount, noticed, maxIssues = 20, 1000, 5
	byDestination, total := q.By == "domain" || q.By == "host", uint64(0)
	for i := range top.Rows {
		total += top.Rows[i].Recipients
	}
	for i := range top.Rows {
		r := &top.Rows[i]
		t := Issue{Class: "deferred", Link: Of(TextLink(ChartsURL(q.By, r.Name, map[string]string{"hour": "day", "day": "week"}[q.Last]), "View charts"))}
		switch b := r.Before; {
		case b == nil || len(all) == maxIssues:
			continue
		case byDestination && b.MedianMS > 0 && r.MedianMS >= max(4*b.MedianMS, noticed):
			t.Title = Of(Untrusted(displayName(r.Name)), " is slower than in the previous ", q.Last)
			t.Text = Of(": median latency is ", formatLatencyBound(uint64(r.MedianMS)), ", up from ", formatLatencyBound(uint64(b.MedianMS)), ".")
		case !byDestination && r.Recipients >= 2*b.Recipients+max(minCount, total/100):
			t.Title = Of(Untrusted(displayName(r.Name)), " sent more than in the previous ", q.Last)
			t.Text = Of(": ", Count(r.Recipients), " recipients, up from ", Count(b.Recipients), ".")
		default:
			continue
		}
		all = append(all, t)
	}
	return all
}

// displayName converts a Punycode domain in name to Unicode. Statistics store domains in their ASCII form. It also
// explains the null sender.
func displayName(name string) string {
	if name == "<>" {
		return "<> (null sender)"
	}
	at := strings.LastIndexByte(name, '@') + 1
	if domain, err := idna.Display.ToUnicode(name[at:]); err == nil && strings.Contains(name[at:], "xn--") {
		return name[:at] + domain
	}
	return name
}
