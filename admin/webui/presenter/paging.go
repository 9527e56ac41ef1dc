package presenter

import (
	"strconv"

	"quorumta/admin/api"
)

// Position places a page of search results among all matches.
type Position struct {
	// Before is the number of matches on the earlier pages.
	Before int
	// Total is the number of all matches. It is a lower bound unless Exact is set.
	Total int
	Exact bool
}

// SetPosition makes the page describe all matches of a search that has several pages. s is this page.
func (f *SearchPage) SetPosition(query string, s *api.Search, at Position) {
	end := at.Before + len(s.Messages)
	if total := max(at.Total, end); total > 0 {
		f.Headline = countPhrase(uint64(total), query)
		if !at.Exact {
			f.Headline = NewLine("At least ", f.Headline)
		}
	}
	if len(s.Messages) > 0 {
		f.Notes = append(f.Notes, NewLine("This page shows ", FormatCount(uint64(at.Before+1)), " to ", FormatCount(uint64(end)), "."))
	}
	counts := map[string]int{}
	for i := range s.Messages {
		counts[s.Messages[i].State]++
	}
	f.Filters = stateFilters(query, counts, len(s.Messages), true)
	for i := range f.PageLinks {
		f.PageLinks[i].To += "&before=" + strconv.Itoa(end)
	}
}

// OlderRecordsHeadline returns the headline of a later page of rejections or discards.
func OlderRecordsHeadline(r *api.Rejections, discards bool) Line {
	n := uint64(0)
	for _, rejection := range r.All() {
		n += uint64(rejection.Count)
	}
	if discards {
		return NewLine(Plural(n, "older discard", "older discards"))
	}
	return NewLine(Plural(n, "older rejection", "older rejections"))
}
