package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/mail"
)

// messageAction is an operation that a user can apply to messages.
type messageAction struct {
	// verb is the button label, and done its past tense.
	verb, done string
	// effect explains what the action does and whether it can be undone.
	effect      string
	destructive bool
	// needsReason makes a reason mandatory, and hint says who will read it.
	needsReason bool
	hint        string
	do          func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error)
}

// messageActions maps the names used in URLs to actions.
var messageActions = map[string]messageAction{
	"retry": {
		verb: "Retry", done: "Retried", effect: "Delivery is attempted now. Delay warning and expiry times do not change. Mail for an unreachable server is sent once the server is back, and held mail stays on hold.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			return operate(ctx, c, api.ActionRetry, id, f)
		},
	},
	"hold": {
		verb: "Hold", done: "Held", effect: "Held mail stays in the queue until it is released. A delivery that is already in progress may still complete.", needsReason: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			return operate(ctx, c, api.ActionHold, id, f)
		},
	},
	"release": {
		verb: "Release", done: "Released", effect: "Delivery resumes. A message that was in doubt may be delivered twice.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			return operate(ctx, c, api.ActionRelease, id, f)
		},
	},
	"reroute": {
		verb: "Reroute", done: "Rerouted", effect: "The mail is delivered through the hosts that you enter, regardless of the configured routers." + rerouteTLSNote, needsReason: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			hosts := strings.Fields(strings.ReplaceAll(f.Get("hosts"), ",", " "))
			return c.Reroute(ctx, api.RerouteRequest{ID: id, Matching: matching(f), Hosts: hosts, Retry: true, Reason: f.Get("why")})
		},
	},
	"edit": {
		verb: "Edit recipients of", done: "Edited", effect: "A replacement recipient is attempted immediately. Either all changes are applied or none is.", needsReason: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			q, err := parseRecipientEdit(id, f)
			if err != nil {
				return api.Done{}, err
			}
			return c.Edit(ctx, q)
		},
	},
	"bounce": {
		verb: "Bounce", done: "Bounced", effect: "The mail is returned to its sender with a bounce message, unless a delivery in progress succeeds. This cannot be undone.", destructive: true, needsReason: true, hint: "Senders see this text in the bounce message.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			return c.Bounce(ctx, api.BounceRequest{ID: id, Matching: matching(f), Reason: f.Get("why")})
		},
	},
	"remove": {
		verb: "Remove", done: "Removed", effect: "The mail is deleted from the queue without notifying its sender. A delivery that is already in progress may still complete. This cannot be undone.", destructive: true, needsReason: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Done, error) {
			return operate(ctx, c, api.ActionRemove, id, f)
		},
	},
}

// actionOrder is the order in which actions are offered.
var actionOrder = []string{"retry", "hold", "release", "reroute", "edit", "bounce", "remove"}

// operate applies a queue action to one message, with the reason from the form.
func operate(ctx context.Context, c *api.Client, action api.Action, id mail.MessageID, f url.Values) (api.Done, error) {
	return c.ApplyAction(ctx, api.ActionRequest{Action: action, ID: id, Matching: matching(f), Reason: f.Get("why")})
}

// matching returns the search that selected the messages of a form, which also restricts their recipients.
func matching(f url.Values) api.Matching { return api.Matching{MatchingQuery: f.Get("matching")} }

// parseRecipientEdit builds an edit request by comparing the form's original and edited recipient lists. It
// pairs removed and added addresses as replacements.
func parseRecipientEdit(id mail.MessageID, f url.Values) (q api.EditRequest, err error) {
	q = api.EditRequest{ID: id, Reason: f.Get("why")}
	before, after := uniqueLines(f.Get("before")), uniqueLines(f.Get("recipients"))
	q.Drop = slices.DeleteFunc(slices.Clone(before), func(a string) bool { return slices.Contains(after, a) })
	q.Add = slices.DeleteFunc(after, func(a string) bool { return slices.Contains(before, a) })
	pairs := min(len(q.Drop), len(q.Add))
	for i := range pairs {
		q.Replace = append(q.Replace, api.Replacement{Old: q.Drop[i], New: q.Add[i]})
	}
	q.Drop, q.Add = q.Drop[pairs:], q.Add[pairs:]
	if len(q.Replace)+len(q.Add)+len(q.Drop) == 0 {
		return q, errors.New("the recipient list is unchanged")
	}
	return q, nil
}

// uniqueLines returns the distinct nonempty lines of text, trimmed.
func uniqueLines(text string) (all []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !slices.Contains(all, line) {
			all = append(all, line)
		}
	}
	return all
}

// actionButtons returns the buttons for the actions that apply to a queued message.
func actionButtons(m presenter.Message) (buttons []presenter.Button) {
	for _, name := range actionOrder {
		d := messageActions[name]
		if m.Held && (name == "hold" || name == "retry") || !m.Held && !m.PartlyHeld && name == "release" {
			continue
		}
		text := d.verb + "…"
		if name == "edit" {
			text = "Edit recipients…"
		}
		if name == "retry" { // harmless, so it needs no confirmation
			buttons = append(buttons, presenter.Button{Name: "Retry now", To: "/act/retry", ID: string(m.ID)})
			continue
		}
		buttons = append(buttons, presenter.Button{Name: text, Destructive: d.destructive, To: "/act/" + name + "?id=" + url.QueryEscape(string(m.ID))})
	}
	return buttons
}

// chooseAction serves the page that offers bulk actions for the results of a search.
func (s *Server) chooseAction(v *visit) (page, error) {
	query := v.FormValue("q")
	main := notice{Headline: presenter.Of("Choose an action for ", presenter.DescribeQuery(query)), Notes: []presenter.Line{presenter.Of("The next page shows how many messages are affected and which are skipped. Nothing changes until you confirm there.")}}
	for _, name := range actionOrder {
		if name != "edit" {
			main.Actions = append(main.Actions, presenter.Button{Name: messageActions[name].verb + "…", Destructive: messageActions[name].destructive, To: "/act/" + name + "?q=" + url.QueryEscape(query)})
		}
	}
	main.Actions = append(main.Actions, presenter.Button{Name: "Back", To: presenter.SearchURL(query)})
	return page{name: "done", title: "Choose an action", navEntry: "Messages", query: query, main: main}, nil
}

// maxSelected is the maximum number of messages in one action. Their IDs are carried in the form.
const maxSelected = 5000

// selection is the set of messages that an action will apply to, as shown in its preview.
type selection struct {
	ids []string
	// completed counts matches that have left the queue. more is set if the selection was cut off at maxSelected.
	completed int
	more      bool
	// sending counts the selected messages that have a delivery in progress.
	sending int
	// several counts the selected messages that have more than one recipient.
	several int
	// missing lists the shards that did not respond, and why.
	missing []string
	senders map[string]int
	first   time.Time
	last    time.Time
	one     *api.Show
}

// selectMessages finds the queued messages named by the request's ID or search query.
func selectMessages(v *visit) (m selection, err error) {
	m.senders = map[string]int{}
	if id := v.FormValue("id"); id != "" {
		show, err := v.api.Show(v.Context(), api.ShowRequest{ID: mail.MessageID(id)})
		if err != nil {
			return m, err
		}
		m.one = show
		if show.Message == nil {
			m.completed = 1
			return m, nil
		}
		m.ids, m.first, m.last = []string{string(show.Message.ID)}, show.Message.At.Time, show.Message.At.Time
		m.senders[show.Message.From]++
		if slices.ContainsFunc(show.Message.Recipients, func(r api.Recipient) bool { return r.State == "in_flight" }) {
			m.sending = 1
		}
		return m, nil
	}
	query := v.FormValue("q")
	if strings.TrimSpace(query) == "" {
		return m, errors.New("no messages are selected; search for the messages first")
	}
	for cursor := ""; ; {
		found, err := v.api.Search(v.Context(), api.SearchRequest{Query: query, Cursor: cursor, Limit: 1000, Zone: v.clock.Zone.String()})
		if err != nil {
			return m, err
		}
		for i := range found.Messages {
			f := &found.Messages[i]
			switch {
			case !v.canOperateOn(f.Owner):
				continue
			case !f.Queued && slices.Contains([]string{"delivered", "failed", "expired", "bounced", "removed"}, f.State):
				m.completed++
				continue
			case len(m.ids) == maxSelected:
				m.more = true
				return m, nil
			}
			m.ids = append(m.ids, string(f.ID))
			m.senders[f.From]++
			if f.State == "sending" {
				m.sending++
			}
			if f.Recipients > 1 {
				m.several++
			}
			if m.last.IsZero() {
				m.last = f.At.Time
			}
			m.first = f.At.Time
		}
		for _, one := range found.Missing {
			if !slices.Contains(m.missing, one) {
				m.missing = append(m.missing, one)
			}
		}
		if cursor = found.Cursor; cursor == "" {
			return m, nil
		}
	}
}

// form is the template data of a confirmation page.
type form struct {
	Question              presenter.Line
	Effect, Error         string
	To, Back, CancelLabel string
	Facts                 []presenter.Fact
	Hidden                []field
	Fields                []field
	Button                string
	Destructive           bool
	AuditNote             presenter.Line
}

// auditNotice returns the sentence below a form that says whom the action is attributed to.
func auditNotice(v *visit) presenter.Line {
	return presenter.Of("This action is recorded in the audit log under the name ", v.user.Name, ".")
}

// field is a visible or hidden form field.
type field struct {
	Name, Value, Label, Hint string
	Required, Multiline      bool
	Choices                  []field
}

// previewAction serves the confirmation page of a message action.
func (s *Server) previewAction(v *visit) (page, error) { return s.actionForm(v, "") }

// actionForm builds the confirmation page of a message action, with an optional error message.
func (s *Server) actionForm(v *visit, errorText string) (page, error) {
	name := v.PathValue("act")
	d, ok := messageActions[name]
	if !ok {
		return problem(http.StatusNotFound, "Unknown action"), nil
	}
	seen := openedAtField()
	m, err := selectMessages(v)
	switch {
	case isUnavailable(v, err):
		return page{}, err
	case err != nil:
		return problem(http.StatusBadRequest, "Cannot select these messages", sentence(err.Error())), nil
	}
	n := uint64(len(m.ids))
	back := localPath(cmp.Or(v.FormValue("back"), presenter.SearchURL(v.FormValue("q"))))
	if m.one != nil {
		back = presenter.MessageURL(v.FormValue("id"))
	}
	subject := presenter.Messages(n)
	f := form{
		Question: presenter.Of(d.verb, " ", subject, "?"), Effect: d.effect, Error: errorText, To: "/act/" + name, Back: back, CancelLabel: "Cancel", Destructive: d.destructive,
		Button: d.verb + " " + subject, Facts: selectionFacts(v, d, &m),
		Hidden:    []field{{Name: "ids", Value: strings.Join(m.ids, " ")}, {Name: "back", Value: back}, seen},
		AuditNote: auditNotice(v),
	}
	if n == 0 {
		f.Question, f.Button = presenter.Of("There is nothing to ", strings.ToLower(d.verb)), ""
		f.Effect = "No matching message is still in the queue."
		if len(m.missing) > 0 {
			f.Question, f.Effect = presenter.Of("No messages found to ", strings.ToLower(d.verb), ", but the search is incomplete"), "Some shards did not respond. Try again in a moment."
		}
		return page{name: "act", title: d.verb, navEntry: "Messages", main: f}, nil
	}
	if m.sending > 0 && (d.destructive || name == "hold") {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Being sent", Text: presenter.Of(presenter.Messages(uint64(m.sending)), ", which may still arrive")})
	}
	if m.one == nil {
		f.Hidden = append(f.Hidden, field{Name: "matching", Value: v.FormValue("q")})
	}
	f.Fields = actionFields(v, name, d, pendingRecipients(m.one))
	if name == "edit" {
		f.Hidden = append(f.Hidden, field{Name: "before", Value: pendingRecipients(m.one)})
	}
	return page{name: "act", title: d.verb + " " + subject, navEntry: "Messages", query: v.FormValue("q"), main: f}, nil
}

// pendingRecipients returns a message's pending and held recipients, one per line.
func pendingRecipients(show *api.Show) string {
	var all []string
	if show != nil && show.Message != nil {
		for i := range show.Message.Recipients {
			if r := &show.Message.Recipients[i]; r.State == "pending" || r.State == "held" {
				all = append(all, r.Address)
			}
		}
	}
	return strings.Join(all, "\n")
}

// actionFields returns the input fields of an action's form. open lists the recipients that can be edited.
func actionFields(v *visit, name string, d messageAction, open string) (all []field) {
	switch name {
	case "reroute":
		all = append(all, field{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Leave this empty to restore normal routing.", Value: v.FormValue("hosts")})
	case "edit":
		all = append(all, field{Name: "recipients", Label: "Recipients", Hint: "The recipients that are still queued, one per line. You can change, add or remove addresses.", Multiline: true, Required: true, Value: open})
	}
	if d.needsReason {
		all = append(all, field{Name: "why", Label: "Reason", Hint: d.hint, Required: true, Value: v.FormValue("why")})
	}
	return all
}

// selectionFacts describes the selected messages, and those that were skipped or not searched.
func selectionFacts(v *visit, d messageAction, m *selection) (all []presenter.Fact) {
	if m.one != nil && m.one.Message != nil && len(m.one.Message.Recipients) > 0 {
		to := m.one.Message.Recipients
		recipient := presenter.Of(presenter.Untrusted(to[0].Address))
		if len(to) > 1 {
			recipient = presenter.Of(recipient, " and ", presenter.Plural(uint64(len(to)-1), "other", "others"))
		}
		return []presenter.Fact{
			{Label: "Subject", Text: presenter.Of(presenter.Untrusted(cmp.Or(m.one.Message.Subject, "none")))},
			{Label: "From", Text: presenter.Of(presenter.Untrusted(m.one.Message.From))}, {Label: "To", Text: recipient},
		}
	}
	if len(m.ids) > 0 {
		busiest, highest := "", 0
		for from, n := range m.senders {
			if n > highest || n == highest && from < busiest {
				busiest, highest = from, n
			}
		}
		text := presenter.Of(presenter.Messages(uint64(len(m.ids))), " from ", presenter.Plural(uint64(len(m.senders)), "sender", "senders"))
		if len(m.senders) > 1 {
			text = presenter.Of(text, "; the largest share is from ", presenter.Untrusted(busiest), " (", presenter.Count(uint64(highest)), ")")
		}
		all = append(all, presenter.Fact{Label: "Selected", Text: presenter.Of(text, ". ", presenter.TextLink(presenter.SearchURL(v.FormValue("q")), "View messages"))})
		if m.several > 0 {
			all = append(all, presenter.Fact{Label: "Recipients", Text: presenter.Of("If the search names recipients, hosts, replies or states, only the matching recipients of each message are affected")})
		}
		period := "between " + v.clock.At(m.first) + " and " + v.clock.At(m.last)
		if v.clock.At(m.first) == v.clock.At(m.last) {
			period = v.clock.In(m.last)
		}
		all = append(all, presenter.Fact{Label: "Accepted", Text: presenter.Of(period, ". Mail accepted later is not affected")})
	}
	if len(m.missing) > 0 {
		all = append(all, presenter.Fact{Label: "Not searched", Text: presenter.Of(presenter.Untrusted(strings.Join(m.missing, "; ")))})
	}
	switch {
	case m.more:
		all = append(all, presenter.Fact{Label: "Skipped", Text: presenter.Of("older messages, because one action is limited to 5,000. Repeat the action for the rest")})
	case m.completed > 0:
		all = append(all, presenter.Fact{Label: "Skipped", Text: presenter.Of(presenter.Messages(uint64(m.completed)), " no longer in the queue")})
	}
	return all
}
