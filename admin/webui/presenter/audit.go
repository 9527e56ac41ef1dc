package presenter

import (
	"net/url"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Audit is the data of the audit log page.
type Audit struct {
	Headline      Line
	Days, Classes []Filter
	// Day, Class and Query are the active filters.
	Day, Class, Query string
	Rows              []AuditRow
	PageLinks         []Button
	Gaps              []string
	Note              Line
}

// AuditRow is one audit record. Day is a heading to show before it, or "".
type AuditRow struct {
	Day, Time, Node      string
	User, Action, Detail Line
	// Error is set if the action failed. Outcome then says whether it may have taken effect anyway.
	Error   Line
	Outcome State
}

// The outcomes of an action with an error.
const (
	outcomeFailed  State = "Failed/failed"
	outcomeUnknown State = "Outcome unknown/doubt/The action may have taken effect, although it reported an error."
)

// auditDays lists the day filters with their URL values, button labels and headline wording.
var auditDays = []struct{ day, button, description string }{{"", "All", ""}, {"today", "Today", " for today"}, {"yesterday", "Yesterday", " for yesterday"}}

// auditClasses lists the class filters with their URL values and button labels.
var auditClasses = []struct{ classes, button string }{
	{"", "Everything"}, {"admin,mail,denied,loss", "Actions"}, {"login,failed-login", "Logins"}, {"read", "Reads"},
}

// NewAuditPage builds the audit log page. day ("", "today" or "yesterday"), class and description are the filters that
// were applied.
func NewAuditPage(c Clock, day, class, description string, all *api.AuditResponse, wording api.Wording) Audit {
	out := Audit{Day: day, Class: class, Query: description}
	page := func(day, class string) string {
		return "/audit?" + url.Values{"day": {day}, "class": {class}, "words": {description}}.Encode()
	}
	for _, x := range auditClasses {
		out.Classes = append(out.Classes, Filter{Name: x.button, To: page(day, x.classes), Current: x.classes == class})
	}
	for _, d := range auditDays {
		out.Days = append(out.Days, Filter{Name: d.button, To: page(d.day, class), Current: d.day == day})
		if d.day == day {
			out.Headline = NewLine("Audit log", d.description)
		}
	}
	last := ""
	for i := range all.Records {
		row := auditRow(c, &all.Records[i], wording)
		if day := c.Day(all.Records[i].At.Time); day != last {
			row.Day = day
			last = day
		}
		out.Rows = append(out.Rows, row)
	}
	if all.More {
		out.PageLinks = []Button{
			{Name: "Show older", To: page(day, class) + "&before=" + escape(all.Records[len(all.Records)-1].At.UTC().Format(URLTimeLayout))},
		}
	}
	out.Note = NewLine("The audit log is replicated and cannot be edited. The keep.audit and keep.audit_size settings control its retention.")
	out.Gaps = all.Missing
	return out
}

// URLTimeLayout is the layout of times in URLs.
const URLTimeLayout = "2006-01-02T15:04:05.000Z07:00"

// auditRow formats one audit record.
func auditRow(c Clock, a *api.AuditRecord, wording api.Wording) AuditRow {
	row := AuditRow{Time: c.WithSeconds(a.At.Time), Node: a.Node, User: NewLine(Untrusted(a.By)), Action: describeAuditAction(a, wording)}
	var affected []Piece
	for _, name := range a.Affected {
		piece := Untrusted(name)
		if id, err := mail.ParseMessageID(name); err == nil {
			piece = NameLink(MessageURL(string(id)), name)
		}
		affected = append(affected, piece)
	}
	switch {
	// A single resend lists the original and its copy.
	case a.Action == "queue resend" && len(affected) == 2 && a.Count < 2:
		row.Action = NewLine(row.Action, " ", affected[0], " as ", affected[1])
	case a.Class == "loss" && a.Count > 0:
		row.Action = NewLine("Lost ", strconv.Itoa(a.Count), " audit records")
	// A bulk action shows its message count, and some of the IDs.
	case strings.HasPrefix(a.Action, "queue ") && a.Action != "queue release --restored" &&
		(a.Count > 1 || (len(affected) == 0 && a.Error == "" && a.Class != "read")):
		row.Action = NewLine(row.Action, " ", FormatMessageCount(uint64(a.Count)))
		if shown := affected[:min(len(affected), maxShownNames)]; len(shown) == a.Count && a.Count > 0 {
			row.Action = NewLine(row.Action, ": ", joinList(maxShownNames, shown))
		} else if len(shown) > 0 {
			row.Action = NewLine(row.Action, ", including ", joinList(maxShownNames, shown))
		}
	case len(affected) > 0:
		row.Action = NewLine(row.Action, " ", joinList(maxShownNames, affected))
	}
	if a.Reason != "" {
		row.Action = NewLine(row.Action, ": ", Quoted(a.Reason))
	}
	if detail := strings.Join(append(a.DescribeArguments(), a.Notes()...), "; "); detail != "" {
		row.Detail = NewLine(Untrusted(c.Localize(detail)))
	}
	if a.Error != "" {
		row.Error = NewLine(DiagnosticText(a.Error))
		row.Outcome = outcomeFailed
		if a.OutcomeUnknown {
			row.Outcome = outcomeUnknown
		}
	}
	return row
}

// describeAuditAction says what a record's action has done. One without an effect is named by its command.
func describeAuditAction(a *api.AuditRecord, wording api.Wording) Line {
	if pastTense := wording.PastTense(a); pastTense != "" {
		return NewLine(pastTense)
	}
	command, isPreview := strings.CutPrefix(a.Command(), "preview ")
	action := Untrusted(strings.TrimPrefix(command, "queue "))
	switch {
	case isPreview:
		return NewLine("Previewed “", action, "”")
	case a.Error != "":
		return NewLine("Tried “", action, "”")
	}
	return NewLine("Requested “", action, "”")
}
