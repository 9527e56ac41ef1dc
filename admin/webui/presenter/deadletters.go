package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/queue/summary"
)

// DeadLetters is the page that lists dead letters.
type DeadLetters struct {
	Headline, Note Line
	Query          string
	// Actions apply to all dead letters that match, and RowActions to the selected rows.
	Actions, RowActions []Button
	Rows                []SearchRow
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

// NewDeadLettersPage builds the list of dead letters. canOperate reports whether the user can act on an application's mail.
func NewDeadLettersPage(c Clock, query string, found *api.DeadLetters, canOperate func(application string) bool) DeadLetters {
	out := DeadLetters{Headline: NewLine("No dead letters"), Query: query}
	if found.Total == 0 {
		if query != "" {
			out.Headline = NewLine("No dead letters match ", Untrusted(query))
			out.Note = NewLine("The filter needs a whole address, local part or domain. ", TextLink(DeadLettersURL(""), "Show all dead letters"), ".")
		}
		return out
	}
	out.Headline = NewLine(Plural(uint64(found.Total), "dead letter", "dead letters"))
	for i := range found.Messages {
		m := &found.Messages[i]
		row := foundRow(c, new(RetainedResult(&m.Message, m.FailedRecipients)))
		if m.RetainedUntil != nil {
			row.Reason = NewLine("It can be resent until ", c.At(m.RetainedUntil.Time))
		}
		if canOperate(m.Owner) {
			row.Pick = string(m.ID)
		}
		out.Rows = append(out.Rows, row)
	}
	if slices.ContainsFunc(out.Rows, func(row SearchRow) bool { return row.Pick != "" }) {
		out.RowActions = []Button{{Name: "Resend…", To: "/retained/resend-dead-letters"}, {Name: "Dismiss…", To: "/retained/dismiss", Destructive: true}}
		out.Actions = []Button{
			{Name: "Resend all…", To: retainedActionURL("resend-dead-letters", query), Main: true},
			{Name: "Dismiss all…", To: retainedActionURL("dismiss", query), Destructive: true},
		}
	}
	if found.Total > len(found.Messages) {
		listed := FormatCount(uint64(len(found.Messages)))
		out.Note = NewLine("Only the newest ", listed, " are listed, but “Resend all” and “Dismiss all” also apply to the others.")
	}
	return out
}

// RetainedResult converts a retained message with the given number of selected recipients to a search result.
func RetainedResult(m *api.Message, recipients int) api.Found {
	first := &m.Recipients[0]
	return api.Found{
		ID: m.ID, At: m.At, State: summary.State(m.State), From: m.From, Subject: m.Subject, Owner: m.Owner,
		To: []string{first.Address}, Recipients: recipients, Host: first.Host, Reply: first.Reply, Remark: first.Remark,
	}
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
