package webui

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/internal/system/panics"
)

// maxShownDeadLetters is the length of the list of dead letters, and maxExamples that on a confirmation page.
const maxShownDeadLetters, maxExamples = 100, 5

// retainedAction is an action on the retained messages that match a query.
type retainedAction struct {
	command, verb, done, effect string
	// only is the ResendAllRequest.Only of a resend, and "" for the action that deletes dead letters.
	only string
}

// retainedActions holds the actions by their names in URLs.
var retainedActions = map[string]retainedAction{
	"resend-failed": {
		command: "queue resend", verb: "Resend", done: "Resent", only: api.OnlyFailed,
		effect: "Mail whose content is retained is queued again for its failed recipients, except those that have been resent before.",
	},
	"resend-dead-letters": {
		command: "queue resend", verb: "Resend", done: "Resent", only: api.OnlyDeadLetters,
		effect: "The dead letters are queued again for their failed recipients. Nobody gets a duplicate.",
	},
	"dismiss": {
		command: "queue dismiss", verb: "Dismiss", done: "Dismissed",
		effect: "The dead letters are deleted without notifying their senders. This cannot be undone.",
	},
}

// send performs the action, or predicts its result.
func (a retainedAction) send(ctx context.Context, c *api.Client, sel api.Selection, reason string, dryRun bool) (api.Done, error) {
	if a.only == "" {
		return c.Dismiss(ctx, api.DismissRequest{Selection: sel, All: sel.Empty(), DryRun: dryRun, Reason: reason})
	}
	return c.ResendAll(ctx, api.ResendAllRequest{Selection: sel, All: sel.Empty(), Only: a.only, DryRun: dryRun, Reason: reason})
}

// backURL returns the page that lists the action's messages.
func (a retainedAction) backURL(query string) string {
	if a.only == api.OnlyFailed {
		return presenter.SearchURL(query)
	}
	return presenter.DeadLettersURL(query)
}

// querySelection returns the selection for the request's search query.
func querySelection(v *visit) api.Selection {
	return api.Selection{Query: strings.TrimSpace(v.FormValue("q")), Zone: v.clock.Zone.String()}
}

// selectionProblem returns the response to a selection that failed with err.
func selectionProblem(v *visit, err error) (page, error) {
	if isUnavailable(v, err) {
		return page{}, err
	}
	return problem(http.StatusBadRequest, "Cannot select these messages", sentence(err.Error())), nil
}

// deadLettersPage lists the dead letters that match a query.
func (s *Server) deadLettersPage(v *visit) (page, error) {
	sel := querySelection(v)
	sel.Query = presenter.PastedQuery(sel.Query)
	found, err := v.api.DeadLetters(v.Context(), api.DeadLetterRequest{Selection: sel, Limit: maxShownDeadLetters})
	if err != nil {
		return selectionProblem(v, err)
	}
	main := presenter.DeadLettersOf(v.clock, sel.Query, found)
	if found.Total == 0 && sel.Query != "" {
		if all, err := v.api.DeadLetters(api.WithoutAudit(v.Context()), api.DeadLetterRequest{Limit: suggestMessages}); err == nil {
			main.SuggestAddresses(all)
		}
	}
	return page{name: "deadletters", title: "Dead letters", navEntry: "Messages", main: main}, nil
}

// previewRetainedAction serves the confirmation page of an action on retained mail, with the result of a dry run.
func (s *Server) previewRetainedAction(v *visit) (page, error) {
	a, ok := retainedActions[v.PathValue("action")]
	if !ok {
		return problem(http.StatusNotFound, "Unknown action"), nil
	}
	sel := querySelection(v)
	done, err := a.send(v.Context(), v.api, sel, "", true)
	if err != nil && done.Changed == 0 {
		return selectionProblem(v, err)
	}
	f := form{
		Question: presenter.Of("Nothing to ", strings.ToLower(a.verb)), Effect: a.effect, Error: done.Error, Destructive: a.only == "",
		To: v.URL.EscapedPath(), Back: a.backURL(sel.Query), CancelLabel: "Cancel", AuditNote: auditNotice(v),
		Facts:  []presenter.Fact{{Label: "Selection", Text: presenter.Of(presenter.Untrusted(cmp.Or(sel.Query, "all")))}},
		Hidden: []field{{Name: "q", Value: sel.Query}, {Name: "count", Value: strconv.Itoa(done.Changed)}},
	}
	if done.Changed > 0 {
		f.Question = presenter.Of(a.verb, " ", presenter.Messages(uint64(done.Changed)), "?")
		f.Button = a.verb
		f.Fields = []field{{Name: "why", Label: "Reason", Hint: "Other operators can read this later.", Required: true}}
	}
	for _, m := range done.Messages[:min(len(done.Messages), maxExamples)] {
		link := presenter.NameLink(presenter.MessageURL(string(m.ID)), cmp.Or(m.Subject, string(m.ID)))
		f.Facts = append(f.Facts, presenter.Fact{Label: "Includes", Text: presenter.Of(link, " to ", presenter.Untrusted(m.Recipients[0].Address))})
	}
	for _, note := range done.Notes() {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Note", Text: presenter.Of(presenter.Reported(note))})
	}
	return page{name: "act", title: a.verb, navEntry: "Messages", main: f}, nil
}

// submitRetainedAction starts an action on retained mail in the background, and redirects to its result.
func (s *Server) submitRetainedAction(v *visit) (page, error) {
	name := v.PathValue("action")
	a, ok := retainedActions[name]
	if !ok {
		return problem(http.StatusNotFound, "Unknown action"), nil
	}
	reason := v.PostFormValue("why")
	if strings.TrimSpace(reason) == "" {
		return problem(http.StatusBadRequest, "A reason is required", "Go back and enter a reason for the audit log."), nil
	}
	sel := querySelection(v)
	confirmed, _ := strconv.Atoi(v.PostFormValue("count")) // an invalid number confirms nothing
	if a.only == "" {
		now, err := a.send(v.Context(), v.api, sel, "", true)
		if err != nil {
			return selectionProblem(v, err)
		}
		if now.Changed != confirmed {
			return problem(http.StatusConflict, "The dead letters have changed", "Nothing was deleted. Review the list, then try again."), nil
		}
	}
	work := &BulkProgress{Act: name, Back: a.backURL(sel.Query), All: max(confirmed, 0), Left: map[string]int{}}
	return s.startBulkJob(work, func() {
		ctx, cancel := s.backgroundContext(v, bulkTimeout)
		defer cancel()
		defer s.cache.invalidate()
		done := api.Done{Error: errInternal.Error()}
		_ = panics.Try(s.o.Log, "action "+name, func() { done, _ = a.send(ctx, v.api, sel, reason, false) }) // done has the error
		s.bulkJobs.finishWith(work, done)
	}), nil
}
