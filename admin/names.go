package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
)

// nameCheckTimeout limits the search for mail that has a name, and nameCheckLimit the number of results that are
// examined.
const (
	nameCheckTimeout = 3 * time.Second
	nameCheckLimit   = 200
)

// checkName searches the caller's queued and completed mail for term, and returns "" if a result satisfies matches.
// Otherwise it returns a warning. subject is the kind of name in term, and consequence a clause to add if there is no
// such mail.
func checkName(ctx context.Context, q *queue.Queue, subject string, term syntax.Term, matches func(search.Result) bool, consequence string) string {
	ctx, cancel := context.WithTimeout(ctx, nameCheckTimeout)
	defer cancel()
	searched := "mail"
	if callerScope(ctx) != nil {
		searched = "mail of your applications"
	}
	found, err := q.Search(ctx, syntax.Query{Terms: []syntax.Term{term}, Scope: callerScope(ctx)}, "", nameCheckLimit)
	switch {
	case slices.ContainsFunc(found.Messages, matches):
		return ""
	case err != nil || len(found.Missing) > 0 || found.Cursor != "":
		return fmt.Sprintf("could not confirm that any %s has the %s %s; check the name with quorumta search", searched, subject, term.Text)
	}
	return fmt.Sprintf("no queued or recent %s has the %s %s%s; check the name with quorumta search", searched, subject, term.Text, consequence)
}

// warnOfUnknownNames adds a warning to the result of a bulk action that matched nothing, if its application or
// login may be misspelled. It ignores other requests.
func (s *messageReader) warnOfUnknownNames(ctx context.Context, request any, result *api.Result) {
	selection, bulk := bulkSelection(request)
	if !bulk || result.Matched > 0 {
		return
	}
	check := func(term syntax.Term) {
		if warning := checkName(ctx, s.queue, string(term.Kind), term, func(search.Result) bool { return true }, ""); warning != "" {
			result.Warn(warning)
		}
	}
	for _, term := range applicationTerms(selection) {
		if term.Negated {
			continue
		}
		if callerScope(ctx).Has(term.Text) {
			check(term)
		} else { // the same whether or not the application exists
			result.Warn(term.Text + " is not one of the applications whose mail you may change")
		}
	}
	if selection.Login != "" {
		check(syntax.Term{Kind: syntax.Login, Text: mail.Fold(selection.Login)})
	}
}
