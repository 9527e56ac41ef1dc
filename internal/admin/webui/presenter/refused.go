package presenter

import (
	"cmp"
	"strings"

	"quorumta/internal/admin/api"
)

// Refused is the list of rejections in a search result.
type Refused struct {
	Rows []FoundRow
	On   []Button
	Note Line
}

// stages names what was rejected at each SMTP stage.
var stages = map[string]string{
	"connect": "The connection", "ehlo": "The EHLO command", "auth": "The login attempt", "mail": "The sender", "rcpt": "The recipient", "data": "The message",
}

// RefusalsOf builds the results page of a search for rejections only.
func RefusalsOf(c Clock, query string, understood []string, r *api.Refusals) Found {
	out := Found{Refused: refusalList(c, r), Notes: []Line{Of("Searched for: ", Named(strings.Join(understood, "; ")))}}
	n := uint64(0)
	for i := range r.Refusals {
		n += uint64(r.Refusals[i].Count)
	}
	switch out.Headline = Of(Some(n, "rejection", "rejections")); {
	case r.Cursor != "":
		out.Headline = Of("The latest ", out.Headline)
		out.Refused.On = []Button{{Name: "Show older", To: SearchURL(query) + "&cursor=" + escape(r.Cursor)}}
	case n == 0 && len(r.Missing) > 0:
		out.Headline = Of("No rejections so far: some nodes did not respond")
	case n == 0:
		out.Headline = Of("No rejections")
	}
	out.Acts = []Button{{Name: "Rejections over time", To: ChartsURL("", "", "week")}, {Name: "Most rejected clients", To: TopURL(api.TopRequest{By: "client", Last: "day", Order: "refused"})}}
	if n > 0 {
		out.Acts = append(out.Acts, Button{Name: "Export CSV", To: "/messages.csv?q=" + escape(query)})
	}
	if r.Since != nil {
		out.Refused.Note = Of(out.Refused.Note, " Rejections have been retained ", c.Since(r.Since.Time), ".")
	} else if n == 0 && len(r.Missing) == 0 {
		out.Refused.Note = Of("Either this search cannot match rejections, or none are retained. The keep.refused setting controls their retention.")
	}
	return out
}

// Beside adds the newest matching rejections to the results of a message search.
func (f *Found) Beside(c Clock, query string, r *api.Refusals) {
	if f.Refused = refusalList(c, r); r.Cursor != "" {
		f.Refused.On = []Button{{Name: "View all rejections", To: SearchURL(query + " is:refused")}}
	}
	if len(f.Rows) == 0 && len(r.Refusals) > 0 {
		f.Headline = Of(f.Headline, ", but some mail was rejected")
	}
}

// refusalList formats rejections as rows, with a note if some nodes did not respond.
func refusalList(c Clock, r *api.Refusals) (out Refused) {
	for i := range r.Refusals {
		out.Rows = append(out.Rows, refusalRow(c, &r.Refusals[i]))
	}
	if len(r.Missing) > 0 {
		out.Note = Of("Results may be incomplete: ", Named(strings.Join(r.Missing, "; ")), ".")
	}
	return out
}

// refusalRow formats one rejection.
func refusalRow(c Clock, r *api.Refusal) FoundRow {
	row := FoundRow{State: refused, At: c.At(r.At.Time)}
	if strings.HasPrefix(r.Reply, "4") {
		row.State = putOff
	}
	var to []Piece
	for _, a := range r.To {
		to = append(to, Named(a))
	}
	switch {
	case r.From == "":
		row.Subject = Of(cmp.Or(stages[r.Stage], "A command"))
	case r.From == "<>":
		row.Subject = Of("Null sender")
	default:
		row.Subject = Of(Named(r.From))
	}
	if len(to) > 0 {
		row.Subject = Of(row.Subject, " to ", joinList(fewNames, to))
	}
	row.Who = Of("From ", describeClient(&api.Born{Caller: api.Caller{Client: cmp.Or(r.Client, "this machine"), Helo: cmp.Or(r.ClientName, r.Helo), Login: r.Login}}), " on node ", r.Node)
	row.Last = Of(Quoted(r.Reply))
	if row.Why = Of(cmp.Or(stages[r.Stage], "The command"), " was rejected"); r.Rule != "" {
		row.Why = Of(row.Why, " by the rule “", Named(r.Rule), "”")
	}
	if r.Count > 1 && r.Since != nil {
		row.Why = Of(row.Why, ", the latest of ", Count(uint64(r.Count)), " similar rejections since ", c.Exactly(r.Since.Time))
	}
	return row
}
