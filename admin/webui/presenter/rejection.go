package presenter

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// rejectionURL returns the URL of the page of a rejection or discard.
func rejectionURL(r *api.Rejection) string {
	kind := "refused"
	if r.Discarded {
		kind = "discarded"
	}
	return "/record/" + kind + "/" + url.PathEscape(r.Node) + "/" + url.PathEscape(r.Cursor)
}

// NewRejectionPage builds the page of a rejection or discard.
func NewRejectionPage(c Clock, r *api.Rejection) Message {
	row := rejectionRow(c, r)
	m := Message{Headline: row.Reason, Detail: row.Last, State: row.State, StatusSummary: rejectionSummary(c, r, row.State)}
	m.Rows = []TimelineRow{{Day: c.date(r.At.Time), At: r.At.Time, Time: c.timeOfDay(r.At.Time), State: row.State, Text: row.Reason, Node: r.Node}}
	for _, to := range r.To {
		m.Recipients = append(m.Recipients, Recipient{Address: to, State: row.State})
	}
	if len(r.To) == 0 {
		m.Others = NewLine("The client had not named a recipient.")
	}
	if r.From != "" {
		m.Facts = append(m.Facts, Fact{"From", NewLine(Untrusted(formatSender(r.From)))})
	}
	m.Facts = append(m.Facts, Fact{"Client", describeRejectedClient(r)})
	for _, f := range [][2]string{{"Our reply", r.Reply}, {"Message-ID", r.MessageID}, {"Listener", r.Listener}, {"Application", r.Owner}, {"Rule", r.Rule}} {
		if f[1] != "" {
			m.Facts = append(m.Facts, Fact{f[0], NewLine(Untrusted(f[1]))})
		}
	}
	return m
}

// describeRejectedClient names the client of a rejection or discard.
func describeRejectedClient(r *api.Rejection) Line {
	client := &api.Acceptance{Client: cmp.Or(r.Client, "this machine"), Helo: cmp.Or(r.ClientName, r.Helo)}
	if r.Stage == "auth" && r.Login != "" {
		return NewLine(describeClient(client), ", trying to log in as ", Untrusted(r.Login))
	}
	client.Login = r.Login
	return describeClient(client)
}

// rejectionSummary is customerSummary for a rejection or discard in the given state. It names no rule or node.
func rejectionSummary(c Clock, r *api.Rejection, state State) string {
	var b strings.Builder
	from := ""
	if r.From != "" && r.From != "<>" {
		from = " from " + RevealHidden(r.From)
	}
	switch {
	case r.Discarded:
		fmt.Fprintf(&b, "We received a message%s %s.\n\n", from, c.fullDate(r.At))
	case r.From == "":
		fmt.Fprintf(&b, "A client connected to us %s, but sent no message.\n\n", c.fullDate(r.At))
	default:
		fmt.Fprintf(&b, "We were offered a message%s %s.\n\n", from, c.fullDate(r.At))
	}
	outcome := describeOmission(r.Reply)
	if state == stateAborted {
		outcome = "not delivered, the connection failed before we had accepted it."
	}
	for _, to := range r.To {
		fmt.Fprintf(&b, "%s: %s\n", RevealHidden(to), outcome)
	}
	if len(r.To) == 0 {
		fmt.Fprintf(&b, "Result: %s\n", outcome)
	}
	fmt.Fprintf(&b, "\n%s\n", c.ZoneNote())
	return b.String()
}

// internalNote matches the name of a failed service, which a node appends to the reply in its record.
var internalNote = lazyregexp.New(` \([^()]* failed\)$`)

// describeOmission tells a customer why a recipient was not queued, given our reply, which is "" for a discard.
func describeOmission(reply string) string {
	quoted := RevealHidden(internalNote.ReplaceAllString(reply, ""))
	switch {
	case reply == "":
		return "not delivered, our mail policy discarded it."
	case strings.HasPrefix(reply, "4"):
		return "not accepted at that time, and the sending server was asked to try again later. We replied: “" + quoted + "”."
	}
	return "not delivered, we rejected it. We replied: “" + quoted + "”."
}
