package webui

import (
	"context"
	"strconv"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// The matches of a search with several pages are counted in steps of countStep, up to maxCounted or for countTimeout.
const (
	countStep    = 1000
	maxCounted   = 10_000
	countTimeout = 2 * time.Second
)

// searchPosition returns the position of a page of results. found is the response to req.
func searchPosition(v *pageRequest, req api.SearchRequest, found *api.Search) presenter.Position {
	var at presenter.Position
	if req.Cursor != "" {
		before, _ := strconv.ParseUint(v.FormValue("before"), 10, 31) // a link without it counts from this page
		at.Before = int(before)
	}
	at.Total = at.Before + len(found.Messages)
	complete := len(found.Missing) == 0 && (req.Cursor == "" || v.FormValue("before") != "")
	ctx, cancel := context.WithTimeout(api.WithoutAudit(v.Context()), countTimeout) // the query has just been recorded
	defer cancel()
	req.Limit = countStep
	for req.Cursor = found.Cursor; req.Cursor != "" && at.Total-at.Before < maxCounted; {
		older, err := v.api.Search(ctx, req)
		if err != nil || older.Cursor == req.Cursor {
			return at
		}
		at.Total += len(older.Messages)
		complete = complete && len(older.Missing) == 0
		req.Cursor = older.Cursor
	}
	at.Exact = complete && req.Cursor == ""
	return at
}
