package webui

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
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
		effect: "Mail whose content is retained is queued again for its failed recipients, except those that have been resent before.",
	},
	"resend-dead-letters": {
		command: "queue resend", verb: "Resend", pastTense: "Resent", only: api.OnlyDeadLetters,
		effect: "The dead letters are queued again for their failed recipients. Recipients that were delivered get no duplicate.",
	},
	"dismiss": {
		command: "queue dismiss", verb: "Dismiss", pastTense: "Dismissed",
		effect: "The dead letters are deleted without notifying their senders. This cannot be undone.",
	},
}

// send performs the action on the selected messages, or predicts its result. If there are picks, it leaves out all other
// messages.
func (a retainedAction) send(ctx context.Context, v *pageRequest, in scope, picks []presenter.Pick, op api.Operation) (api.Result, error) {
	sel := in.selection(v)
	isPartial := func(p presenter.Pick) bool { return p.Partial }
	confirmation := api.Confirmation{ListIDs: true, MatchPartly: in.withPartial || slices.ContainsFunc(in.rows, isPartial)}
	for _, p := range picks {
		confirmation.ConfirmedIDs = append(confirmation.ConfirmedIDs, p.ID)
	}
	// Only the resend actions have a recipient filter.
	if a.only == "" {
		return v.api.Change(ctx, api.ProcDeadLetterDismiss, api.DismissRequest{Selection: sel, Confirmation: confirmation, All: sel.Empty(), Operation: op})
	}
	return v.api.Change(ctx, api.ProcQueueResendAll, api.ResendAllRequest{
		Selection: sel, Confirmation: confirmation, All: sel.Empty(), Only: a.only, Operation: op,
	})
}

// backURL returns the page that lists the action's messages.
func (a retainedAction) backURL(query string) string {
	if a.only == api.OnlyFailed {
		return presenter.SearchURL(query)
	}
	return presenter.DeadLettersURL(query)
}

// selectionErrorPage returns the response to a selection that failed with err.
func selectionErrorPage(v *pageRequest, err error) (page, error) {
	if isUnavailable(v, err) {
		return page{}, err
	}
	if errors.Is(err, errNotOperator) {
		return problemPage(http.StatusForbidden, "Permission denied", toSentence(err.Error())), nil
	}
	return problemPage(http.StatusBadRequest, "Cannot select these messages", toSentence(withoutCommands.Replace(err.Error()))), nil
}

// deadLettersPage lists the dead letters that match a query.
func (s *Server) deadLettersPage(v *pageRequest) (page, error) {
	sel := scopeOf(v).selection(v)
	sel.Query = presenter.PastedQuery(sel.Query)
	list := func() (*api.DeadLetters, error) {
		return v.api.Call(v.Context(), api.ProcDeadLetterList, api.DeadLetterRequest{Selection: sel, Limit: maxShownDeadLetters})
	}
	found, err := list()
	if translated := presenter.TranslateTimes(sel.Query); translated != sel.Query && (err != nil || found.Total == 0) {
		sel.Query = translated
		found, err = list()
	}
	if err != nil {
		return selectionErrorPage(v, err)
	}
	main := presenter.NewDeadLettersPage(v.clock, sel.Query, found, v.canOperateOn)
	if found.Total == 0 && sel.Query != "" {
		if all, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcDeadLetterList, api.DeadLetterRequest{Limit: suggestMessages}); err == nil {
			main.SuggestAddresses(all)
		}
	}
	return page{name: "deadletters", title: "Dead letters", navEntry: "Dead letters", data: main}, nil
}

// previewRetainedAction serves the confirmation page of an action on retained mail, with the result of a dry run.
func (s *Server) previewRetainedAction(v *pageRequest) (page, error) {
	a, ok := retainedActions[v.PathValue("action")]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	in := scopeOf(v)
	if in.onlyRows && len(in.rows) == 0 {
		return noRowsPage(a.backURL(in.query)), nil
	}
	done, err := a.send(v.Context(), v, in, in.rows, api.Operation{DryRun: true})
	if err != nil && done.Changed == 0 {
		return selectionErrorPage(v, err)
	}
	var ids []string
	for _, id := range done.IDs {
		ids = append(ids, string(id))
	}
	f := form{
		Question: presenter.NewLine("Nothing to ", strings.ToLower(a.verb)), Effect: a.effect, Error: done.Error, Destructive: a.only == "",
		To: v.URL.EscapedPath(), Back: a.backURL(in.query), AuditNote: auditNotice(v),
		Facts:  []presenter.Fact{{Label: "Selected", Text: in.describe()}},
		Hidden: append(in.fields(), field{Name: "ids", Value: strings.Join(ids, " ")}),
	}
	if len(ids) > 0 {
		f.Question = presenter.NewLine(a.verb, " ", presenter.FormatMessageCount(uint64(len(ids))), "?")
		f.Button = a.verb
		f.Fields = []field{reasonField(true)}
	}
	if rest := done.Changed - len(ids); rest > 0 {
		f.Facts = append(f.Facts, limitFact(presenter.FormatMessageCount(uint64(rest))))
	}
	if unmatched := len(in.rows) - done.Matched; unmatched > 0 {
		count := presenter.FormatMessageCount(uint64(unmatched))
		f.Facts = append(f.Facts, presenter.Fact{Label: "Skipped", Text: presenter.NewLine(count, ": not failed, or the content is not retained")})
	}
	var examples []api.Found
	for _, m := range done.Messages[:min(len(done.Messages), maxExamples)] {
		examples = append(examples, presenter.RetainedResult(&m, len(m.Recipients)))
	}
	f.Examples = presenter.MessageRows(v.clock, examples)
	for _, note := range done.Notes() {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Note", Text: presenter.NewLine(presenter.DiagnosticText(withoutCommands.Replace(note)))})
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
	confirmed, err := confirmedPicks(v)
	if err != nil {
		return page{}, err
	}
	reason := reasonOf(v)
	if reason == "" {
		return page{}, errNoReason
	}
	in := scopeOf(v)
	progress := &BulkProgress{Action: name, ReturnURL: a.backURL(in.query), Total: len(confirmed), SkippedByReason: map[string]int{}}
	return s.startBulkJob(progress, func() {
		ctx, cancel := s.backgroundContext(v, bulkTimeout)
		defer cancel()
		defer s.cache.invalidate()
		done := api.Result{Error: errInternal.Error()}
		// done also has the request's error.
		_ = goroutine.CatchPanic(s.o.Log, "action "+name, func() { done, _ = a.send(ctx, v, in, confirmed, api.Operation{Reason: reason}) })
		s.bulkJobs.finishWith(progress, done)
	}), nil
}
