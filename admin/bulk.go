package admin

import (
	"context"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/search/syntax"
)

// bulkSelection returns the selection of a request, and whether the request is a bulk action: one whose
// api.Target has no message ID.
func bulkSelection(request any) (api.Selection, bool) {
	if q, ok := request.(interface{ BulkSelection() (api.Selection, bool) }); ok {
		return q.BulkSelection()
	}
	return api.Selection{}, false
}

// applicationTerms returns the terms of a selection that name an application, or none if it is invalid.
func applicationTerms(q api.Selection) []syntax.Term {
	selection, err := ParseSelection(api.Selection{App: q.App, Query: q.Query, Zone: q.Zone}, time.Now())
	if err != nil || selection.Query == nil {
		return nil
	}
	return slices.DeleteFunc(selection.Query.Terms, func(t syntax.Term) bool { return t.Kind != syntax.Application })
}

// confiningApplications returns the applications to which its selection or the caller's scope confines a bulk action. It
// returns nil if nothing does, and for other requests. A user needs all of them to see the audit record, so they
// include the applications that the selection only excludes. Suspending an application counts as a bulk action.
func (s *Auditor) confiningApplications(ctx context.Context, request any) []string {
	selection, bulk := bulkSelection(request)
	if q, ok := request.(*api.SuspendRequest); ok && q.Subject == "application" {
		selection = api.Selection{App: q.Name}
		bulk = true
	}
	if !bulk {
		return nil
	}
	var named []string
	confined := false
	for _, term := range applicationTerms(selection) {
		named = append(named, term.Text)
		confined = confined || !term.Negated
	}
	switch scope := callerScope(ctx); {
	case confined && scopeIncludesAll(scope, named):
		return named
	case scope != nil: // naming another team's application must not put a record into that team's log
		return scope.Apps
	}
	return nil
}

// scopeIncludesAll reports whether the scope has every one of the applications.
func scopeIncludesAll(scope *syntax.Scope, applications []string) bool {
	return !slices.ContainsFunc(applications, func(a string) bool { return !scope.Has(a) })
}
