package presenter

import (
	"cmp"
	"strings"

	"quorumta/admin/api"
)

// ResultList is a list of rejections or partial matches in a search result.
type ResultList struct {
	Rows      []SearchRow
	PageLinks []Button
	Note      Line
}

// stages names what was rejected at each SMTP stage.
var stages = map[string]string{
	"connect": "The connection", "ehlo": "The EHLO command", "auth": "The login attempt", "mail": "The sender", "rcpt": "The recipient", "data": "The message",
	"tls": "The TLS handshake", "session": "The session",
}

// NewRejectionsPage builds the results page of a search for rejections only.
func NewRejectionsPage(c Clock, query string, interpretation []string, r *api.Rejections) SearchPage {
	out := SearchPage{Refused: rejectionList(c, r), Notes: []Line{describeInterpretation(c, interpretation)}}
	n := uint64(0)
	for i := range r.Rejections {
		n += uint64(r.Rejections[i].Count)
	}
	out.Headline = NewLine(Plural(n, "rejection", "rejections"))
	switch {
	case r.Cursor != "":
		out.Headline = NewLine("The latest ", out.Headline)
		out.Refused.PageLinks = []Button{{Name: "Show older", To: SearchURL(query) + "&cursor=" + escape(r.Cursor)}}
	case n == 0 && len(r.Missing) > 0:
		out.Headline = NewLine("No rejections so far: some nodes did not respond")
	case n == 0:
		out.Headline = NewLine("No rejections")
	}
	out.Actions = []Button{{Name: "Rejections over time", To: ChartsURL("", "", "week")}, {Name: "Most rejected clients", To: TopURL(api.TopRequest{GroupBy: "client", Period: "day", Order: "refused"})}}
	if n > 0 {
		out.Actions = append(out.Actions, Button{Name: "Export CSV", To: "/messages.csv?q=" + escape(query)})
	}
	if r.Since != nil {
		out.Refused.Note = NewLine(out.Refused.Note, " Rejections have been retained ", c.Since(r.Since.Time), ".")
	} else if n == 0 && len(r.Missing) == 0 {
		out.Refused.Note = NewLine("Either this search cannot match rejections, or none are retained. The keep.refused setting controls their retention.")
	}
	return out
}

// AddRejections adds the newest matching rejections and discards to the results of a message search.
func (f *SearchPage) AddRejections(c Clock, query string, r *api.Rejections) {
	f.Refused = rejectionList(c, r)
	if r.Cursor != "" {
		f.Refused.PageLinks = []Button{{Name: "View all rejections", To: SearchURL(query + " is:refused")}}
	}
	if len(r.Rejections) > 0 && r.Rejections[0].Client != "" && strings.Contains(query, r.Rejections[0].Client) {
		f.Refused.PageLinks = append(f.Refused.PageLinks, Button{Name: "Capture a transcript…", To: captureFormURL("client", r.Rejections[0].Client)})
	}
	f.Discarded = discardList(c, r)
	if r.MoreDiscards {
		f.Discarded.PageLinks = []Button{{Name: "View all discarded mail", To: SearchURL(query + " is:discarded")}}
	}
	switch {
	case len(f.Rows)+len(f.Partial.Rows) > 0:
	case len(r.Discards) > 0:
		f.Headline = NewLine("Mail matching ", Untrusted(query), " was discarded")
	case len(r.Rejections) > 0:
		f.Headline = NewLine(f.Headline, ", but some mail was rejected")
	}
}

// rejectionList formats rejections as rows, with a note if some nodes did not respond.
func rejectionList(c Clock, r *api.Rejections) (out ResultList) {
	for i := range r.Rejections {
		out.Rows = append(out.Rows, rejectionRow(c, &r.Rejections[i]))
	}
	if len(r.Missing) > 0 {
		out.Note = NewLine("Results may be incomplete: ", Untrusted(strings.Join(r.Missing, "; ")), ".")
	}
	return out
}

// rejectionRow formats one rejection.
func rejectionRow(c Clock, r *api.Rejection) SearchRow {
	row := SearchRow{State: stateRejected, At: c.At(r.At.Time)}
	if strings.HasPrefix(r.Reply, "4") {
		row.State = stateTempRejected
	}
	verb := " was rejected"
	if isGreylisting("", r.Reply) {
		row.State = stateGreylisted
		verb = " was greylisted"
	}
	if r.Stage == "tls" || r.Stage == "session" {
		row.State = stateAborted
		verb = " failed"
	}
	if r.Discarded {
		row.State = stateDiscarded
		verb = " was discarded"
	}
	var to []Piece
	for _, a := range r.To {
		to = append(to, Untrusted(a))
	}
	switch r.From {
	case "":
		row.Subject = NewLine(TextLink(rejectionURL(r), cmp.Or(stages[r.Stage], "A command")))
	case "<>":
		row.Subject = NewLine(TextLink(rejectionURL(r), "Null sender"))
	default:
		row.Subject = NewLine(NameLink(rejectionURL(r), r.From))
	}
	if len(to) > 0 {
		row.Subject = NewLine(row.Subject, " to ", joinList(maxShownNames, to))
	}
	row.Addresses = NewLine("From ", describeRejectedClient(r), " on node ", r.Node)
	row.Last = NewLine(Quoted(r.Reply))
	if r.Discarded {
		row.Last = discardNote(r)
	}
	row.Reason = NewLine(cmp.Or(stages[r.Stage], "The command"), verb)
	if r.Rule != "" {
		row.Reason = NewLine(row.Reason, " by the rule “", Untrusted(r.Rule), "”")
	}
	if r.Count > 1 && r.Since != nil {
		row.Reason = NewLine(row.Reason, ", the latest of ", FormatCount(uint64(r.Count)), " similar rejections since ", c.WithSeconds(r.Since.Time))
	}
	return row
}
