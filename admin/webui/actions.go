package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// messageAction is an operation that a user can apply to messages.
type messageAction struct {
	// verb is the button label, and done its past tense.
	verb, pastTense string
	// effect explains what the action does and whether it can be undone.
	effect      string
	destructive bool
	// needsReason makes the reason mandatory. hint, if set, says who else will read it.
	needsReason bool
	hint        string
	// needsInput is set if the effect depends on what the user enters, so that the preview cannot predict it.
	needsInput bool
	// command names the action in the audit log.
	command string
	apply   actionFunc
}

// actionFunc applies an action to one message with the input of a form, or predicts its result.
type actionFunc func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values, dryRun bool) (api.Result, error)

// predict returns the result of a dry run, which is not audited.
func (d messageAction) predict(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) (api.Result, error) {
	return d.apply(api.WithoutAudit(ctx), c, id, f, true)
}

// messageActions maps the names used in URLs to actions.
var messageActions = map[string]messageAction{
	"retry": {
		verb: "Retry", pastTense: "Retried", command: "queue retry", apply: queueActionFunc(api.ActionRetry),
		effect: "Delivery is attempted now. Delay warning and expiry times do not change. Mail for an unreachable server is sent once the server is back, and held mail stays on hold.",
	},
	"hold": {
		verb: "Hold", pastTense: "Held", command: "queue hold", apply: queueActionFunc(api.ActionHold), needsReason: true,
		effect: "Held mail stays in the queue until it is released. A delivery that is already in progress may still complete.",
	},
	"release": {
		verb: "Release", pastTense: "Released", command: "queue release", apply: queueActionFunc(api.ActionRelease),
		effect: "Delivery is attempted now, unless the mail is suspended or its server is unreachable. A message that was in doubt may be delivered twice.",
	},
	"reroute": {
		verb: "Reroute", pastTense: "Rerouted", command: "queue reroute", apply: rerouteMessage, needsReason: true, needsInput: true,
		effect: "The mail is delivered through the hosts that you enter, regardless of the configured routers." + rerouteTLSNote,
	},
	"undo-reroute": {
		verb: "Undo the reroute of", pastTense: "Restored normal routing", command: "queue reroute", apply: rerouteMessage, needsReason: true,
		effect: "The mail is routed normally again, and attempted now. A reroute of its domain still applies.",
	},
	"edit": {
		verb: "Edit recipients of", pastTense: "Edited", command: "queue edit", apply: editMessage, needsReason: true, needsInput: true,
		effect: "A replacement recipient is attempted immediately. Either all changes are applied or none is.",
	},
	"bounce": {
		verb: "Bounce", pastTense: "Bounced", command: "queue bounce", apply: bounceMessage, destructive: true, needsReason: true, hint: "Senders see this text in the bounce message.",
		effect: "The mail is returned to its sender with a bounce message, unless a delivery in progress succeeds. This cannot be undone.",
	},
	"remove": {
		verb: "Remove", pastTense: "Removed", command: "queue remove", apply: queueActionFunc(api.ActionRemove), destructive: true, needsReason: true,
		effect: "The mail is deleted from the queue without notifying its sender. A delivery that is already in progress may still complete. This cannot be undone.",
	},
}

// actionOrder is the order in which actions are offered.
var actionOrder = []string{"retry", "hold", "release", "reroute", "undo-reroute", "edit", "bounce", "remove"}

// label returns the text of the button that leads to the action's form.
func (d messageAction) label() string { return strings.TrimSuffix(d.verb, " of") + "…" }

// queueActionFunc returns the actionFunc of a queue action.
func queueActionFunc(action api.Action) actionFunc {
	return func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values, dryRun bool) (api.Result, error) {
		return c.ApplyAction(ctx, api.ActionRequest{Action: action, ID: id, RecipientMatch: recipientMatch(f), Retry: action == api.ActionRelease, DryRun: dryRun, Reason: f.Get("why")})
	}
}

// rerouteMessage is the actionFunc of a reroute. Without hosts, it restores normal routing.
func rerouteMessage(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values, dryRun bool) (api.Result, error) {
	return c.Reroute(ctx, api.RerouteRequest{ID: id, RecipientMatch: recipientMatch(f), Hosts: hostsOf(f), Retry: true, DryRun: dryRun, Reason: f.Get("why")})
}

// editMessage is the actionFunc that edits recipients.
func editMessage(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values, dryRun bool) (api.Result, error) {
	q, err := parseRecipientEdit(id, f)
	if err != nil {
		return api.Result{}, err
	}
	q.DryRun = dryRun
	return c.Edit(ctx, q)
}

// bounceMessage is the actionFunc of a bounce.
func bounceMessage(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values, dryRun bool) (api.Result, error) {
	return c.Bounce(ctx, api.BounceRequest{ID: id, RecipientMatch: recipientMatch(f), DryRun: dryRun, Reason: f.Get("why")})
}

// recipientMatch returns the search that selected the messages of a form, which also restricts their recipients.
func recipientMatch(f url.Values) api.RecipientMatch {
	return api.RecipientMatch{MatchingQuery: f.Get("matching")}
}

// parseRecipientEdit builds an edit request by comparing the form's original and edited recipient lists. It
// pairs removed and added addresses as replacements.
func parseRecipientEdit(id mail.MessageID, f url.Values) (q api.EditRequest, err error) {
	q = api.EditRequest{ID: id, Reason: f.Get("why")}
	before := uniqueLines(f.Get("before"))
	after := uniqueLines(f.Get("recipients"))
	q.Drop = slices.DeleteFunc(slices.Clone(before), func(a string) bool { return slices.Contains(after, a) })
	q.Add = slices.DeleteFunc(after, func(a string) bool { return slices.Contains(before, a) })
	pairs := min(len(q.Drop), len(q.Add))
	for i := range pairs {
		q.Replace = append(q.Replace, api.Replacement{Old: q.Drop[i], New: q.Add[i]})
	}
	q.Drop = q.Drop[pairs:]
	q.Add = q.Add[pairs:]
	if len(q.Replace)+len(q.Add)+len(q.Drop) == 0 {
		return q, errors.New("the recipient list is unchanged")
	}
	return q, nil
}

// uniqueLines returns the distinct nonempty lines of text, trimmed.
func uniqueLines(text string) (all []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !slices.Contains(all, line) {
			all = append(all, line)
		}
	}
	return all
}

// actionButtons returns the buttons for the actions that apply to a queued message.
func actionButtons(m presenter.Message, show *api.ShowResponse) (buttons []presenter.Button) {
	omitted := map[string]bool{
		"hold": m.Held, "retry": m.Held, "release": !m.Held && !m.PartlyHeld, "undo-reroute": !isRerouted(show.History),
		"bounce": show.Message != nil && (show.Message.From == "" || show.Message.From == "<>"),
	}
	for _, name := range actionOrder {
		action := messageActions[name]
		if omitted[name] {
			continue
		}
		if name == "retry" { // harmless, so it needs no confirmation
			buttons = append(buttons, presenter.Button{Name: "Retry now", To: "/act/retry", ID: string(m.ID)})
			continue
		}
		buttons = append(buttons, presenter.Button{Name: action.label(), Destructive: action.destructive, To: "/act/" + name + "?id=" + url.QueryEscape(string(m.ID))})
	}
	return buttons
}

// isRerouted reports whether a history has a reroute that has not been undone.
func isRerouted(history []api.Event) bool {
	rerouted := map[string]bool{} // by recipient, or "" for the whole message
	for i := range history {
		switch e := &history[i]; {
		case e.Event != "rerouted":
		case len(e.Hosts) > 0:
			rerouted[e.Recipient] = true
		case e.Recipient == "":
			clear(rerouted)
		default:
			delete(rerouted, e.Recipient)
		}
	}
	return len(rerouted) > 0
}

// chooseAction serves the page that offers bulk actions for the results of a search.
func (s *Server) chooseAction(v *pageRequest) (page, error) {
	query := v.FormValue("q")
	main := notice{Headline: presenter.NewLine("Choose an action for ", presenter.DescribeQuery(query)), Notes: []presenter.Line{presenter.NewLine("The next page shows how many messages are affected and which are skipped. Nothing changes until you confirm there.")}}
	for _, name := range actionOrder {
		if name != "edit" {
			main.Actions = append(main.Actions, presenter.Button{Name: messageActions[name].label(), Destructive: messageActions[name].destructive, To: "/act/" + name + "?q=" + url.QueryEscape(query)})
		}
	}
	main.Actions = append(main.Actions, presenter.Button{Name: "Back", To: presenter.SearchURL(query)})
	return page{name: "done", title: "Choose an action", navEntry: "Messages", query: query, data: main}, nil
}

// previewAction serves the confirmation page of a message action.
func (s *Server) previewAction(v *pageRequest) (page, error) {
	name := v.PathValue("act")
	action, ok := messageActions[name]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	selected, err := selectMessages(v, action)
	if err != nil {
		return selectionErrorPage(v, err)
	}
	query := v.FormValue("q")
	returnURL := localPath(cmp.Or(v.FormValue("back"), presenter.SearchURL(query)))
	source := []field{{Name: "q", Value: query}, {Name: "matching", Value: query}}
	if selected.single != nil {
		returnURL = presenter.MessageURL(v.FormValue("id"))
		source = []field{{Name: "id", Value: v.FormValue("id")}}
	}
	subject := presenter.FormatMessageCount(uint64(len(selected.ids)))
	f := form{
		Question: presenter.NewLine(action.verb, " ", subject, "?"), Effect: action.effect, To: "/act/" + name, Back: returnURL, Destructive: action.destructive,
		Button: action.verb + " " + subject, Facts: append(selectionFacts(v, &selected), selected.skippedFacts()...), AuditNote: auditNotice(v),
		Hidden: append(source, field{Name: "ids", Value: strings.Join(selected.ids, " ")}, field{Name: "back", Value: returnURL}),
	}
	if len(selected.ids) == 0 {
		f.Question = presenter.NewLine("There is nothing to ", strings.ToLower(action.verb))
		f.Button = ""
		f.Effect = "The action would change no matching message."
		if len(selected.missing) > 0 {
			f.Question = presenter.NewLine("No messages found to ", strings.ToLower(action.verb), ", but the search is incomplete")
			f.Effect = "Some shards did not respond. Try again in a moment."
		}
		return s.formPage(v, f, action.verb, "Messages"), nil
	}
	if selected.inFlight > 0 && (action.destructive || name == "hold") {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Being sent", Text: presenter.NewLine(presenter.FormatMessageCount(uint64(selected.inFlight)), ", which may still arrive")})
	}
	f.Fields = actionFields(name, action, pendingRecipients(selected.single))
	if name == "edit" { // a returned form keeps the list that its text was edited from
		f.Hidden = append(f.Hidden, field{Name: "before", Value: cmp.Or(v.PostForm.Get("before"), pendingRecipients(selected.single))})
	}
	p := s.formPage(v, f, f.Button, "Messages")
	p.query = query
	return p, nil
}

// pendingRecipients returns a message's pending and held recipients, one per line.
func pendingRecipients(show *api.ShowResponse) string {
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

// actionFields returns the input fields of an action's form. queuedRecipients lists the recipients that can be edited.
func actionFields(name string, action messageAction, queuedRecipients string) (all []field) {
	switch name {
	case "reroute":
		all = append(all, field{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Add :PORT if the port is not 25."})
	case "edit":
		all = append(all, field{Name: "recipients", Label: "Recipients", Hint: "The recipients that are still queued, one per line. You can change, add or remove addresses.", Multiline: true, Required: true, Value: queuedRecipients})
	}
	reason := reasonField(action.needsReason)
	reason.Hint = cmp.Or(action.hint, reason.Hint)
	return append(all, reason)
}

// selectionFacts describes the selected messages.
func selectionFacts(v *pageRequest, m *selection) (all []presenter.Fact) {
	if m.single != nil && m.single.Message != nil && len(m.single.Message.Recipients) > 0 {
		to := m.single.Message.Recipients
		recipient := presenter.NewLine(presenter.Untrusted(to[0].Address))
		if len(to) > 1 {
			recipient = presenter.NewLine(recipient, " and ", presenter.Plural(uint64(len(to)-1), "other", "others"))
		}
		return []presenter.Fact{
			{Label: "Subject", Text: presenter.NewLine(presenter.Untrusted(cmp.Or(m.single.Message.Subject, "none")))},
			{Label: "From", Text: presenter.NewLine(presenter.Untrusted(m.single.Message.From))}, {Label: "To", Text: recipient},
		}
	}
	if len(m.ids) > 0 {
		topSender := ""
		highest := 0
		for from, n := range m.senders {
			if n > highest || (n == highest && from < topSender) {
				topSender = from
				highest = n
			}
		}
		text := presenter.NewLine(presenter.FormatMessageCount(uint64(len(m.ids))), " from ", presenter.Plural(uint64(len(m.senders)), "sender", "senders"))
		if len(m.senders) > 1 {
			text = presenter.NewLine(text, "; the largest share is from ", presenter.Untrusted(topSender), " (", presenter.FormatCount(uint64(highest)), ")")
		}
		all = append(all, presenter.Fact{Label: "Selected", Text: presenter.NewLine(text, ". ", presenter.TextLink(presenter.SearchURL(v.FormValue("q")), "View messages"))})
		if m.multiRecipient > 0 {
			all = append(all, presenter.Fact{Label: "Recipients", Text: presenter.NewLine("If the search names recipients, hosts, replies or states, only the matching recipients of each message are affected")})
		}
		period := "between " + v.clock.At(m.first) + " and " + v.clock.At(m.last)
		if v.clock.At(m.first) == v.clock.At(m.last) {
			period = v.clock.In(m.last)
		}
		all = append(all, presenter.Fact{Label: "Accepted", Text: presenter.NewLine(period, ". Mail accepted later is not affected")})
	}
	return all
}
