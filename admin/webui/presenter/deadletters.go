package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/api"
)

// DeadLetters is the page that lists dead letters.
type DeadLetters struct {
	Headline, Note Line
	Query          string
	Actions        []Button
	Rows           []SearchRow
}

// DeadLettersURL returns the URL of the dead letters that match a query, which may be empty.
func DeadLettersURL(query string) string { return "/dead-letters?q=" + escape(query) }

// retainedActionURL returns the URL of the confirmation page of an action on retained mail.
func retainedActionURL(action, query string) string {
	return "/retained/" + action + "?q=" + escape(query)
}

// ResendFailedButton returns the button that resends the failed recipients of the messages that match a query.
func ResendFailedButton(query string) Button {
	return Button{Name: "Resend to failed recipients…", To: retainedActionURL("resend-failed", query)}
}

// NewDeadLettersPage builds the list of dead letters.
func NewDeadLettersPage(c Clock, query string, found *api.DeadLetters) DeadLetters {
	out := DeadLetters{Headline: NewLine("No dead letters"), Query: query}
	if found.Total == 0 {
		if query != "" {
			out.Headline = NewLine("No dead letters match ", Untrusted(query))
			out.Note = NewLine("The filter needs a whole address, local part or domain. ", TextLink(DeadLettersURL(""), "Show all dead letters"), ".")
		}
		return out
	}
	out.Headline = NewLine(Plural(uint64(found.Total), "dead letter", "dead letters"))
	out.Actions = []Button{
		{Name: "Resend…", To: retainedActionURL("resend-dead-letters", query), Main: true},
		{Name: "Dismiss…", To: retainedActionURL("dismiss", query), Destructive: true},
	}
	for i := range found.Messages {
		m := &found.Messages[i]
		first := &m.Recipients[0]
		row := foundRow(c, &api.Found{
			ID: m.ID, At: m.At, State: m.State, From: m.From, Subject: m.Subject, Owner: m.Owner,
			To: []string{first.Address}, Recipients: m.FailedRecipients, Host: first.Host, Reply: first.Reply,
		})
		if m.RetainedUntil != nil {
			row.Reason = NewLine("Retained until ", c.At(m.RetainedUntil.Time))
		}
		out.Rows = append(out.Rows, row)
	}
	if found.Total > len(found.Messages) {
		out.Note = NewLine("Only the newest ", FormatCount(uint64(len(found.Messages))), " are listed. The actions apply to all of them.")
	}
	return out
}

// SuggestAddresses adds links to the addresses in all that contain the filter's text.
func (d *DeadLetters) SuggestAddresses(all *api.DeadLetters) {
	part := strings.ToLower(d.Query[len(keyedTerm.FindString(d.Query)):])
	var matches []string
	for i := range all.Messages {
		m := &all.Messages[i]
		matches = append(matches, m.From)
		for n := range m.Recipients {
			matches = append(matches, m.Recipients[n].Address)
		}
	}
	matches = slices.DeleteFunc(matches, func(a string) bool { return !strings.Contains(strings.ToLower(a), part) })
	slices.Sort(matches)
	var links []Piece
	for _, a := range slices.Compact(matches) {
		links = append(links, NameLink(DeadLettersURL(a), a))
	}
	if len(links) > 0 {
		d.Note = NewLine(d.Note, " Addresses that contain your text: ", joinList(maxShownNames, links), ".")
	}
}
