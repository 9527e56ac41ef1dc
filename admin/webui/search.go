package webui

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

const (
	// searchPageSize is the number of rows on a page of results. latestPageSize, for the page without a query, keeps
	// the search examples within reach.
	searchPageSize, latestPageSize = 100, 25
	// The matches of a search with several pages are counted in steps of countStep, up to maxCounted or for countTimeout.
	countStep    = 1000
	maxCounted   = 10_000
	countTimeout = 2 * time.Second
)

// messagesPage shows the search form, and one list of the messages, rejections and discards that match its query.
// Without a query it shows the latest mail. A submitted form redirects to the query that its fields stand for.
func (s *Server) messagesPage(v *pageRequest) (page, error) {
	if query, submitted := presenter.FormQuery(v.URL.Query()); submitted {
		return page{redirectTo: presenter.SearchURL(query)}, nil
	}
	typed := strings.TrimSpace(v.FormValue("q"))
	if pastedQuery := presenter.PastedQuery(typed); pastedQuery != typed {
		return page{redirectTo: presenter.SearchURL(pastedQuery)}, nil
	}
	if typed != "" {
		s.o.Log.InfoContext(v.Context(), "search", "by", v.user.Name, "query", typed)
	}
	results, err := findResults(v, typed)
	translated := presenter.TranslateTimes(typed)
	if translated != typed && results.IsEmpty() && results.At == (presenter.Position{}) && !isUnavailable(v, err) {
		results, err = findResults(v, translated)
	}
	query := results.Query
	p := page{name: "messages", title: cmp.Or(presenter.RevealHidden(query), "Messages"), navEntry: "Messages", query: query}
	var main presenter.SearchPage
	switch found := &results.Exact; {
	case isUnavailable(v, err):
		return p, err
	case err != nil:
		p.status = http.StatusBadRequest
		main = presenter.InvalidSearchPage(toSentence(err.Error()))
		main.AddSuggestions(append(presenter.SuggestCorrected(query), presenter.SuggestSubject(typed)...))
	case len(found.Messages) == 1 && found.Cursor+results.At.Cursor == "" && isIDQuery(query, found.Messages[0].ID):
		return page{redirectTo: presenter.MessageURL(string(found.Messages[0].ID))}, nil
	default:
		main = presenter.NewSearchPage(v.clock, results, v.canOperateOn)
		if query != typed {
			main.Notes = append(main.Notes, presenter.NewLine("Part of your search “", presenter.Untrusted(typed), "” was read as a time."))
		}
		if query != translated {
			main.AddSuggestions([]string{translated})
		} else if results.IsEmpty() && found.Cursor+results.At.Cursor == "" && !found.OnlyRejected {
			main.AddSuggestions(s.suggestQueries(v, query, found.Interpretation))
		}
	}
	main.Form = presenter.NewSearchForm(query, results.Exact.Interpretation, v.visibleApplications())
	p.data = main
	return p, nil
}

// isIDQuery reports whether query is the queue ID id or a Message-ID. Its only match is then opened directly.
func isIDQuery(query string, id mail.MessageID) bool {
	return strings.EqualFold(query, string(id)) || (strings.HasPrefix(query, "<") && strings.HasSuffix(query, ">"))
}

// findResults queries all sources for the page of a search that the request names. It returns an error, and results
// that are empty, only if the search for exact matches fails.
func findResults(v *pageRequest, query string) (*presenter.SearchResults, error) {
	r := &presenter.SearchResults{Query: query, At: presenter.ParsePosition(v.URL.Query()), Limit: searchPageSize}
	if query == "" {
		r.Limit = latestPageSize
	}
	req := api.SearchRequest{Query: query, Cursor: r.At.Cursor, Limit: r.Limit, Zone: v.clock.Zone.String()}
	found, err := v.api.Call(v.Context(), api.ProcMessageSearch, req)
	if err != nil {
		return r, err
	}
	r.Exact = *found
	if query == "" {
		return r, nil
	}
	countMatches(v, req, r)
	req.Partial = true
	if !found.OnlyRejected {
		req.Cursor = r.At.PartialCursor()
		partial, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcMessageSearch, req) // the query has just been recorded
		if err != nil {
			partial = &api.Search{Missing: []string{"partial matches: " + err.Error()}}
		}
		r.Partial = *partial
	}
	req.Cursor = r.At.RecordCursor()
	r.Records = findRecords(v.Context(), v, req)
	if req.Cursor != "" && !found.OnlyRejected { // a later page has discards only on request
		req.Query += " is:discarded"
		discards := findRecords(api.WithoutAudit(v.Context()), v, req)
		r.Records.Discards = discards.Discards
		r.Records.MoreDiscards = discards.MoreDiscards
		r.Records.Missing = append(r.Records.Missing, discards.Missing...)
	}
	return r, nil
}

// findRecords searches the rejections and discards, and reports an error as missing results.
func findRecords(ctx context.Context, v *pageRequest, req api.SearchRequest) api.Rejections {
	records, err := v.api.Call(ctx, api.ProcRejectionSearch, req)
	if err != nil {
		return api.Rejections{Missing: []string{"rejected and discarded mail: " + err.Error()}}
	}
	return *records
}

// countMatches sets the total number of exact matches in r, which has the response to req.
func countMatches(v *pageRequest, req api.SearchRequest, r *presenter.SearchResults) {
	r.Total = r.At.Before + len(r.Exact.Messages)
	complete := len(r.Exact.Missing) == 0 && (req.Cursor == "" || v.FormValue("before") != "")
	ctx, cancel := context.WithTimeout(api.WithoutAudit(v.Context()), countTimeout) // the query has just been recorded
	defer cancel()
	req.Limit = countStep
	for req.Cursor = r.Exact.Cursor; req.Cursor != "" && r.Total-r.At.Before < maxCounted; {
		older, err := v.api.Call(ctx, api.ProcMessageSearch, req)
		if err != nil || older.Cursor == req.Cursor {
			return
		}
		r.Total += len(older.Messages)
		complete = complete && len(older.Missing) == 0
		req.Cursor = older.Cursor
	}
	r.IsTotalKnown = complete && req.Cursor == ""
}
