package presenter

import (
	"net/url"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// Audit is the data of the audit log page.
type Audit struct {
	Headline Line
	Days     []Filter
	// Day and Words are the active filters.
	Day, Words string
	Rows       []AuditRow
	On         []Button
	Note       Line
}

// AuditRow is one audit record. Day is a heading to show before it, or "".
type AuditRow struct {
	Day, Time, Node string
	Who, What, More Line
	// Failed is the error, if the action failed.
	Failed Line
	// Unknown is set if the action may have taken effect despite the error.
	Unknown bool
}

// auditDays lists the day filters with their URL values, button labels and headline wording.
var auditDays = []struct{ day, button, words string }{{"", "All", ""}, {"today", "Today", " for today"}, {"yesterday", "Yesterday", " for yesterday"}}

// AuditOf builds the audit log page. day ("", "today" or "yesterday") and words are the filters that were
// applied.
func AuditOf(c Clock, day, words string, all *api.Audit) Audit {
	out := Audit{Day: day, Words: words}
	page := func(day string) string { return "/audit?" + url.Values{"day": {day}, "words": {words}}.Encode() }
	for _, d := range auditDays {
		out.Days = append(out.Days, Filter{Name: d.button, To: page(d.day), Here: d.day == day})
		if d.day == day {
			out.Headline = Of("Audit log", d.words)
		}
	}
	last := ""
	for i := range all.Acts {
		row := auditRow(c, &all.Acts[i])
		if day := c.Day(all.Acts[i].At.Time); day != last {
			row.Day, last = day, day
		}
		out.Rows = append(out.Rows, row)
	}
	if all.More {
		out.On = []Button{{Name: "Show older", To: page(day) + "&before=" + escape(all.Acts[len(all.Acts)-1].At.UTC().Format(TimeInURL))}}
	}
	out.Note = Of("The audit log is replicated to all nodes and cannot be edited. Entries are retained for 400 days, up to about 5,000 actions on messages, 5,000 other actions and 1,000 denied ones.")
	if len(all.Missing) > 0 {
		out.Note = Of("Results may be incomplete: ", Named(strings.Join(all.Missing, "; ")), ". ", out.Note)
	}
	return out
}

// TimeInURL is the layout of times in URLs.
const TimeInURL = "2006-01-02T15:04:05.000Z07:00"

// pastTense maps audited commands to their wording in the audit log.
var pastTense = map[string]string{
	"queue hold": "Held", "queue release": "Released", "queue retry": "Retried", "queue remove": "Removed", "queue resume": "Released from restore hold",
	"queue bounce": "Bounced", "queue reroute": "Rerouted", "queue edit": "Edited the recipients of", "queue resend": "Resent",
	"queue import": "Imported", "site suspend": "Suspended", "site resume": "Resumed", "site reroute": "Rerouted the domain", "read content": "Read the content of",
	"cluster drain": "Stopped", "cluster remove": "Removed node", "cluster transfer": "Transferred shard leadership to", "cluster backup": "Started a backup",
	"cluster config push": "Pushed", "cluster config confirm": "Confirmed", "cluster config back": "Rolled back", "cluster token": "Created a token", "cluster certificate issue": "Issued a certificate for",
	"cluster access revoke": "Revoked access for", "view": "Created a web UI login link", "lift": "Removed the suppression of",
}

// auditRow formats one audit record.
func auditRow(c Clock, a *api.AuditedAct) AuditRow {
	row := AuditRow{Time: c.Exactly(a.At.Time), Node: a.Node, Who: Of(Named(a.By)), What: Of(Quoted(a.Command()))}
	switch verb := pastTense[a.What]; {
	case a.What == "site reroute" && a.How == "" && a.Error == "":
		row.What = Of("Restored normal routing for")
	case a.What == "cluster config push" && a.Command() != a.What && a.Error == "":
		row.What = Of("Rolled back to an earlier configuration, now stored as")
	case verb != "" && (a.Error == "" || a.Count > 0):
		row.What = Of(verb)
	}
	var touched []Piece
	for _, name := range a.Touched {
		piece := Named(name)
		if id, err := mail.ParseMessageID(name); err == nil {
			piece = Leading(MessageURL(string(id)), name)
		}
		touched = append(touched, piece)
	}
	switch {
	case a.What == "queue resend" && len(touched) == 2:
		row.What = Of(row.What, " ", touched[0], " as ", touched[1])
	case strings.HasPrefix(a.What, "queue ") && a.What != "queue release --restored" && (a.Count > 1 || len(touched) == 0 && a.Error == ""):
		row.What = Of(row.What, " ", Messages(uint64(a.Count)))
		if shown := touched[:min(len(touched), fewNames)]; len(shown) == a.Count && a.Count > 0 {
			row.What = Of(row.What, ": ", joinList(fewNames, shown))
		} else if len(shown) > 0 {
			row.What = Of(row.What, ", including ", joinList(fewNames, shown))
		}
	case len(touched) > 0:
		row.What = Of(row.What, " ", joinList(fewNames, touched))
	}
	if a.Why != "" {
		row.What = Of(row.What, ": ", Quoted(a.Why))
	}
	if a.How != "" {
		row.More = Of(Named(a.How))
	}
	if a.Error != "" {
		row.Failed, row.Unknown = Of(Named(a.Error)), a.Unknown
	}
	return row
}
