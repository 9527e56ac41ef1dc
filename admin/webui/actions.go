package webui

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
	"quorumta/queue/resend"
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
type actionFunc func(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values, dryRun bool) (api.Result, error)

// predict returns the result of a dry run, which is not audited.
func (d messageAction) predict(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values) (api.Result, error) {
	return d.apply(api.WithoutAudit(ctx), c, m, f, true)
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
	"release-restored": {
		verb: "Release the restored copy of", pastTense: "Released", command: "queue resume", apply: queueActionFunc(api.ActionResume),
		effect: "The mail was restored from a backup, and is now sent. If it was delivered after the backup was taken, it arrives twice.",
	},
	"reroute": {
		verb: "Reroute", pastTense: "Rerouted", command: "queue reroute", apply: rerouteMessage, needsReason: true, needsInput: true,
		effect: "The mail is delivered through the hosts that you enter, instead of those of the routers. Aliases and copies still apply." + rerouteTLSNote,
	},
	"undo-reroute": {
		verb: "Undo the reroute of", pastTense: "Restored normal routing", command: "queue reroute", apply: rerouteMessage, needsReason: true,
		effect: "The mail is routed normally again, and attempted now. A reroute of its domain still applies.",
	},
	"edit": {
		verb: "Edit recipients of", pastTense: "Edited", command: "queue edit", apply: editMessage, needsReason: true, needsInput: true,
		effect: "A new recipient is attempted immediately, unless the message is held. Either all changes are applied or none is.",
	},
	"bounce": {
		verb: "Bounce", pastTense: "Bounced", command: "queue bounce",
		apply: bounceMessage, destructive: true, needsReason: true, hint: "Senders see this text in the bounce message.",
		effect: "The mail is returned to its sender with a bounce message, unless a delivery in progress succeeds. This cannot be undone.",
	},
	"remove": {
		verb: "Remove", pastTense: "Removed", command: "queue remove", apply: queueActionFunc(api.ActionRemove), destructive: true, needsReason: true,
		effect: "The mail is deleted from the queue without notifying its sender. A delivery that is already in progress may still complete. This cannot be undone.",
	},
}

// actionOrder is the order in which actions are offered.
var actionOrder = []string{"retry", "hold", "release", "release-restored", "reroute", "undo-reroute", "edit", "bounce", "remove"}

// label returns the text of the button that leads to the action's form.
func (d messageAction) label() string { return strings.TrimSuffix(d.verb, " of") + "…" }

// queueActionFunc returns the actionFunc of a queue action.
func queueActionFunc(action api.Action) actionFunc {
	return func(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values, dryRun bool) (api.Result, error) {
		return c.Change(ctx, api.ProcQueueAction, api.ActionRequest{
			Action: action, ID: m.ID, RecipientMatch: recipientMatch(m, f), Retry: action == api.ActionRelease, DryRun: dryRun, Reason: f.Get("why"),
		})
	}
}

// rerouteMessage is the actionFunc of a reroute. Without hosts, it restores normal routing.
func rerouteMessage(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values, dryRun bool) (api.Result, error) {
	return c.Change(ctx, api.ProcQueueReroute, api.RerouteRequest{
		ID: m.ID, RecipientMatch: recipientMatch(m, f), Hosts: hostsOf(f), Retry: true, DryRun: dryRun, Reason: f.Get("why"),
	})
}

// editMessage is the actionFunc that edits recipients.
func editMessage(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values, dryRun bool) (api.Result, error) {
	q, err := parseRecipientEdit(m.ID, f)
	if err != nil {
		return api.Result{}, err
	}
	q.DryRun = dryRun
	return c.Change(ctx, api.ProcQueueEdit, q)
}

// bounceMessage is the actionFunc of a bounce.
func bounceMessage(ctx context.Context, c *api.Client, m presenter.Pick, f url.Values, dryRun bool) (api.Result, error) {
	return c.Change(ctx, api.ProcQueueBounce, api.BounceRequest{ID: m.ID, RecipientMatch: recipientMatch(m, f), DryRun: dryRun, Reason: f.Get("why")})
}

// recipientMatch returns the search that selected the messages of a form, which also restricts their recipients.
func recipientMatch(m presenter.Pick, f url.Values) api.RecipientMatch {
	return api.RecipientMatch{MatchingQuery: f.Get("matching"), MatchPartly: m.Partial}
}

// parseRecipientEdit builds an edit request by comparing the form's original and edited recipient lists. A new address
// replaces an old one only at the same place in the list, and only if it is the one change there or resembles it.
func parseRecipientEdit(id mail.MessageID, f url.Values) (q api.EditRequest, err error) {
	q = api.EditRequest{ID: id, Reason: f.Get("why")}
	before := uniqueLines(f.Get("before"))
	after := enteredRecipients(f)
	removed := changedLines(before, after)
	added := changedLines(after, before)
	if len(removed)+len(added) == 0 {
		return q, errors.New("the recipient list is unchanged")
	}
	for _, place := range slices.Sorted(maps.Keys(removed)) {
		pairs := resend.PairCorrections(removed[place], added[place])
		if len(removed[place]) == 1 && len(added[place]) == 1 {
			pairs[removed[place][0]] = added[place][0]
		}
		for _, old := range removed[place] {
			if pairs[old] == "" {
				q.Drop = append(q.Drop, old)
				continue
			}
			q.Replace = append(q.Replace, api.Replacement{Old: old, New: pairs[old]})
			added[place] = slices.DeleteFunc(added[place], func(a string) bool { return a == pairs[old] })
		}
	}
	for _, place := range slices.Sorted(maps.Keys(added)) {
		q.Add = append(q.Add, added[place]...)
	}
	return q, nil
}

// changedLines returns the lines that other lacks, by the common line that precedes them, or "" at the start.
func changedLines(lines, other []string) map[string][]string {
	sorted := slices.Sorted(slices.Values(other))
	changed := map[string][]string{}
	place := ""
	for _, line := range lines {
		if _, common := slices.BinarySearch(sorted, line); common {
			place = line
		} else {
			changed[place] = append(changed[place], line)
		}
	}
	return changed
}

// uniqueLines returns the distinct nonempty lines of text, trimmed.
func uniqueLines(text string) (all []string) {
	seen := map[string]bool{"": true}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if !seen[line] {
			seen[line] = true
			all = append(all, line)
		}
	}
	return all
}

// actionButtons returns the buttons for the actions that apply to a queued message.
func actionButtons(v *pageRequest, m presenter.Message, show *api.ShowResponse) (buttons []presenter.Button) {
	isSkipped := func(name string) bool { // whether a hold can be released depends on its cause and on the user's privileges
		result, err := messageActions[name].predict(v.Context(), v.api, presenter.Pick{ID: m.ID}, nil)
		return skipReason(m.ID, result, err) != "" && !isUnavailable(v, err)
	}
	isHeld := m.Held || m.PartlyHeld
	omitted := map[string]bool{
		"hold": m.Held, "retry": m.Held || (m.PartlyHeld && isSkipped("retry")),
		"undo-reroute": !isRerouted(show.Message), "edit": len(pendingRecipients(show)) == 0,
		"release": !isHeld || isSkipped("release"), "release-restored": !isHeld || isSkipped("release-restored"),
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
		buttons = append(buttons, presenter.Button{
			Name: action.label(), Destructive: action.destructive, To: "/act/" + name + "?id=" + url.QueryEscape(string(m.ID)),
		})
	}
	return buttons
}

// isRerouted reports whether a message, which may be nil, has a recipient whose reroute has not been undone.
func isRerouted(m *api.Message) bool {
	return m != nil && slices.ContainsFunc(m.Recipients, func(r api.Recipient) bool { return len(r.ReroutedTo) > 0 })
}

// chooseAction serves the page that offers the actions for all results of a search.
func (s *Server) chooseAction(v *pageRequest) (page, error) {
	in := scopeOf(v)
	main := notice{
		Headline: presenter.NewLine("Choose an action for ", presenter.DescribeQuery(in.query)), Notes: []presenter.Line{
			presenter.NewLine("The next page shows how many messages are affected and which are skipped. Nothing changes until you confirm there."),
		},
	}
	switch {
	case in.onlyRows:
		main.Headline = presenter.NewLine("Choose an action for the selected messages")
	case in.withPartial:
		main.Headline = presenter.NewLine(main.Headline, ", including partial matches")
	}
	for _, name := range actionOrder {
		if action := messageActions[name]; name != "edit" && name != "release-restored" {
			main.Actions = append(main.Actions, presenter.Button{Name: action.label(), Destructive: action.destructive, To: "/act/" + name + "?" + in.encode()})
		}
	}
	main.Actions = append(main.Actions,
		presenter.Button{Name: "Resend to failed recipients…", To: "/retained/resend-failed?" + in.encode()},
		presenter.Button{Name: "Back", To: presenter.SearchURL(in.query)},
	)
	return page{name: "done", title: "Choose an action", navEntry: "Messages", query: in.query, data: main}, nil
}

// previewAction serves the confirmation page of a message action.
func (s *Server) previewAction(v *pageRequest) (page, error) {
	name := v.PathValue("act")
	action, ok := messageActions[name]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	in := scopeOf(v)
	returnURL := localPath(cmp.Or(v.FormValue("back"), presenter.SearchURL(in.query)))
	if in.onlyRows && len(in.rows) == 0 {
		return noRowsPage(returnURL), nil
	}
	selected, err := selectMessages(v, action, in)
	if err != nil {
		return selectionErrorPage(v, err)
	}
	source := append(in.fields(), field{Name: "matching", Value: in.query})
	if selected.single != nil {
		returnURL = presenter.MessageURL(v.FormValue("id"))
		source = []field{{Name: "id", Value: v.FormValue("id")}}
	}
	subject := presenter.FormatMessageCount(uint64(len(selected.picks)))
	f := form{
		Question: presenter.NewLine(action.verb, " ", subject, "?"), Effect: action.effect,
		To: "/act/" + name, Back: returnURL, Destructive: action.destructive, Gaps: selected.missing,
		Button: action.verb + " " + subject, Facts: append(selectionFacts(v, &selected), selected.skippedFacts()...), AuditNote: auditNotice(v),
		Hidden: append(source, field{Name: "ids", Value: joinPicks(selected.picks)}, field{Name: "back", Value: returnURL}),
	}
	if len(selected.picks) == 0 {
		f.Question = presenter.NewLine("There is nothing to ", strings.ToLower(action.verb))
		f.Button = ""
		f.Effect = "The action would change no matching message."
		if len(selected.missing) > 0 {
			f.Question = presenter.NewLine("No messages found to ", strings.ToLower(action.verb), ", but the search is incomplete")
			f.Effect = "Try again in a moment."
		}
		return s.formPage(v, f, action.verb, "Messages"), nil
	}
	if selected.inFlight > 0 && (action.destructive || name == "hold") {
		f.Facts = append(f.Facts, presenter.Fact{
			Label: "Being sent", Text: presenter.NewLine(presenter.FormatMessageCount(uint64(selected.inFlight)), ", which may still arrive"),
		})
	}
	if selected.single == nil {
		f.Examples = presenter.MessageRows(v.clock, selected.examples)
	}
	switch {
	case name == "reroute":
		f.Fields = []field{{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Add :PORT if the port is not 25."}}
	case name == "edit" && selected.single == nil:
		return problemPage(http.StatusBadRequest, "Cannot edit several messages", "Open a message to edit its recipients."), nil
	case name == "edit": // a returned form keeps the list that its input was edited from
		f.Fields = []field{editField(v, selected.picks[0].ID, selected.single)}
		f.Hidden = append(f.Hidden, field{Name: "before", Value: cmp.Or(v.PostForm.Get("before"), strings.Join(pendingRecipients(selected.single), "\n"))})
	}
	reason := reasonField(action.needsReason)
	reason.Hint = cmp.Or(action.hint, reason.Hint)
	f.Fields = append(f.Fields, reason)
	p := s.formPage(v, f, f.Button, "Messages")
	p.query = in.query
	return p, nil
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
	if len(m.picks) > 0 {
		topSender := ""
		highest := 0
		for from, n := range m.senders {
			if n > highest || (n == highest && from < topSender) {
				topSender = from
				highest = n
			}
		}
		text := presenter.NewLine(presenter.FormatMessageCount(uint64(len(m.picks))), " from ", presenter.Plural(uint64(len(m.senders)), "sender", "senders"))
		if len(m.senders) > 1 {
			text = presenter.NewLine(text, "; the largest share is from ", presenter.Untrusted(topSender), " (", presenter.FormatCount(uint64(highest)), ")")
		}
		all = append(all, presenter.Fact{
			Label: "Selected", Text: presenter.NewLine(text, ". ", presenter.TextLink(presenter.SearchURL(v.FormValue("q")), "View messages")),
		})
		if m.partial > 0 {
			all = append(all, presenter.Fact{
				Label: "Partial matches", Text: presenter.NewLine(presenter.FormatCount(uint64(m.partial)), " with your text only inside a longer name"),
			})
		}
		if m.multiRecipient > 0 {
			all = append(all, presenter.Fact{
				Label: "Recipients", Text: presenter.NewLine("If the search names recipients, hosts, replies or states, only the matching recipients of each message are affected"),
			})
		}
		period := "between " + v.clock.At(m.first) + " and " + v.clock.At(m.last)
		if v.clock.At(m.first) == v.clock.At(m.last) {
			period = v.clock.In(m.last)
		}
		all = append(all, presenter.Fact{Label: "Accepted", Text: presenter.NewLine(period, ". Mail accepted later is not affected")})
	}
	return all
}
