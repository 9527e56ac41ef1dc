package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
	"quorumta/mail"
)

// maxShownDeadLetters is the length of the list of dead letters, and maxExamples that on a confirmation page.
const maxShownDeadLetters, maxExamples = 100, 5

// retainedAction is an action on the retained messages that match a query.
type retainedAction struct {
	command, verb, pastTense, effect string
	// only is the ResendAllRequest.Only of a resend, and "" for the action that deletes dead letters.
	only string
}

// retainedActions holds the actions by their names in URLs.
var retainedActions = map[string]retainedAction{
	"resend-failed": {
		command: "queue resend", verb: "Resend", pastTense: "Resent", only: api.OnlyFailed,
		effect: "Mail whose content is retained is queued again for its failed recipients, except those that have been resent before. A message that has been resent to another address is skipped.",
	},
	"resend-dead-letters": {
		command: "queue resend", verb: "Resend", pastTense: "Resent", only: api.OnlyDeadLetters,
		effect: "The dead letters are queued again for their failed recipients. Nobody gets a duplicate.",
	},
	"dismiss": {
		command: "queue dismiss", verb: "Dismiss", pastTense: "Dismissed",
		effect: "The dead letters are deleted without notifying their senders. This cannot be undone.",
	},
}

// send performs the action on the confirmed messages. Without any, it predicts the result for the whole selection.
func (a retainedAction) send(ctx context.Context, c *api.Client, sel api.Selection, confirmed []mail.MessageID, reason string) (api.Result, error) {
	confirmation := api.Confirmation{ListIDs: true, ConfirmedIDs: confirmed}
	dryRun := len(confirmed) == 0
	// Only the resend actions have a recipient filter.
	if a.only == "" {
		return c.Dismiss(ctx, api.DismissRequest{Selection: sel, Confirmation: confirmation, All: sel.Empty(), DryRun: dryRun, Reason: reason})
	}
	return c.ResendAll(ctx, api.ResendAllRequest{Selection: sel, Confirmation: confirmation, All: sel.Empty(), Only: a.only, DryRun: dryRun, Reason: reason})
}

// backURL returns the page that lists the action's messages.
func (a retainedAction) backURL(query string) string {
	if a.only == api.OnlyFailed {
		return presenter.SearchURL(query)
	}
	return presenter.DeadLettersURL(query)
}

// querySelection returns the selection for the request's search query.
func querySelection(v *pageRequest) api.Selection {
	return api.Selection{Query: strings.TrimSpace(v.FormValue("q")), Zone: v.clock.Zone.String()}
}

// selectionErrorPage returns the response to a selection that failed with err.
func selectionErrorPage(v *pageRequest, err error) (page, error) {
	if isUnavailable(v, err) {
		return page{}, err
	}
	if errors.Is(err, errNotOperator) {
		return problemPage(http.StatusForbidden, "Permission denied", toSentence(err.Error())), nil
	}
	return problemPage(http.StatusBadRequest, "Cannot select these messages", toSentence(err.Error())), nil
}

// deadLettersPage lists the dead letters that match a query.
func (s *Server) deadLettersPage(v *pageRequest) (page, error) {
	sel := querySelection(v)
	sel.Query = presenter.PastedQuery(sel.Query)
	found, err := v.api.DeadLetters(v.Context(), api.DeadLetterRequest{Selection: sel, Limit: maxShownDeadLetters})
	if err != nil {
		return selectionErrorPage(v, err)
	}
	main := presenter.NewDeadLettersPage(v.clock, sel.Query, found)
	if found.Total == 0 && sel.Query != "" {
		if all, err := v.api.DeadLetters(api.WithoutAudit(v.Context()), api.DeadLetterRequest{Limit: suggestMessages}); err == nil {
			main.SuggestAddresses(all)
		}
	}
	return page{name: "deadletters", title: "Dead letters", navEntry: "Messages", data: main}, nil
}

// previewRetainedAction serves the confirmation page of an action on retained mail, with the result of a dry run.
func (s *Server) previewRetainedAction(v *pageRequest) (page, error) {
	a, ok := retainedActions[v.PathValue("action")]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	sel := querySelection(v)
	done, err := a.send(v.Context(), v.api, sel, nil, "")
	if err != nil && done.Changed == 0 {
		return selectionErrorPage(v, err)
	}
	var ids []string
	for _, id := range done.IDs {
		ids = append(ids, string(id))
	}
	f := form{
		Question: presenter.NewLine("Nothing to ", strings.ToLower(a.verb)), Effect: a.effect, Error: done.Error, Destructive: a.only == "",
		To: v.URL.EscapedPath(), Back: a.backURL(sel.Query), AuditNote: auditNotice(v),
		Facts:  []presenter.Fact{{Label: "Selection", Text: presenter.NewLine(presenter.Untrusted(cmp.Or(sel.Query, "all")))}},
		Hidden: []field{{Name: "q", Value: sel.Query}, {Name: "ids", Value: strings.Join(ids, " ")}},
	}
	if len(ids) > 0 {
		f.Question = presenter.NewLine(a.verb, " ", presenter.FormatMessageCount(uint64(len(ids))), "?")
		f.Button = a.verb
		f.Fields = []field{reasonField(true)}
	}
	if rest := done.Changed - len(ids); rest > 0 {
		f.Facts = append(f.Facts, limitFact(presenter.FormatMessageCount(uint64(rest))))
	}
	for _, m := range done.Messages[:min(len(done.Messages), maxExamples)] {
		link := presenter.NameLink(presenter.MessageURL(string(m.ID)), cmp.Or(m.Subject, string(m.ID)))
		f.Facts = append(f.Facts, presenter.Fact{Label: "Includes", Text: presenter.NewLine(link, " to ", presenter.Untrusted(m.Recipients[0].Address))})
	}
	for _, note := range done.Notes() {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Note", Text: presenter.NewLine(presenter.DiagnosticText(note))})
	}
	return s.formPage(v, f, a.verb, "Messages"), nil
}

// submitRetainedAction starts an action on the confirmed messages in the background, and redirects to its result.
func (s *Server) submitRetainedAction(v *pageRequest) (page, error) {
	name := v.PathValue("action")
	a, ok := retainedActions[name]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	confirmed, err := confirmedIDs(v)
	if err != nil {
		return page{}, err
	}
	reason := reasonOf(v)
	if reason == "" {
		return page{}, errNoReason
	}
	sel := querySelection(v)
	progress := &BulkProgress{Action: name, ReturnURL: a.backURL(sel.Query), Total: len(confirmed), SkippedByReason: map[string]int{}}
	return s.startBulkJob(progress, func() {
		ctx, cancel := s.backgroundContext(v, bulkTimeout)
		defer cancel()
		defer s.cache.invalidate()
		done := api.Result{Error: errInternal.Error()}
		_ = goroutine.CatchPanic(s.o.Log, "action "+name, func() { done, _ = a.send(ctx, v.api, sel, confirmed, reason) }) // done has the error
		s.bulkJobs.finishWith(progress, done)
	}), nil
}
