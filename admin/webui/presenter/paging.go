package presenter

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// A search has four sources: exact matches, partial matches, rejections and discards. Messages are paged by their IDs,
// which start with a time. A record gets an ID of its time too, so that one ID ends a page in all sources.

// Position is the start of a page of search results. Its zero value is the first page.
type Position struct {
	// Cursor continues the search for exact matches. It may be encrypted.
	Cursor string
	// Before is the number of exact matches on the earlier pages.
	Before int
	// below is the ID below which the other sources continue.
	below mail.MessageID
	// partial replaces below for partial matches, whose search covers only a limited number of messages at a time.
	partial string
}

// ParsePosition returns the position in the parameters of a URL.
func ParsePosition(parameters url.Values) Position {
	p := Position{Cursor: parameters.Get("cursor"), partial: parameters.Get("partial")}
	before, _ := strconv.ParseUint(parameters.Get("before"), 10, 31) // a link without it counts from this page
	p.Before = int(before)
	text := cmp.Or(parameters.Get("below"), p.Cursor)
	if id, err := mail.ParseMessageID(text); err == nil {
		p.below = id
	} else if microseconds, err := strconv.ParseInt(text, 10, 64); err == nil { // the cursor of a search for records
		p.below = recordID(time.UnixMicro(microseconds))
	}
	return p
}

// PartialCursor returns the cursor for partial matches.
func (p Position) PartialCursor() string { return cmp.Or(p.partial, string(p.below)) }

// RecordCursor returns the cursor for rejections and discards.
func (p Position) RecordCursor() string {
	if p.below == "" {
		return ""
	}
	end := p.below.Time().Add(min(time.Duration(p.below.Shard())*time.Microsecond, time.Millisecond))
	if recordID(end) < p.below {
		end = end.Add(time.Microsecond)
	}
	return strconv.FormatInt(end.UnixMicro(), 10)
}

// pageURL returns the URL of the page of a query that starts at p.
func (p Position) pageURL(query string) string {
	to := SearchURL(query)
	if p.Cursor != "" {
		to += "&cursor=" + escape(p.Cursor) + "&before=" + strconv.Itoa(p.Before)
	}
	if string(p.below) != p.Cursor {
		to += "&below=" + string(p.below)
	}
	if p.partial != "" {
		to += "&partial=" + escape(p.partial)
	}
	return to
}

// recordID returns an ID that sorts a record among messages. The shard's place holds the microseconds.
func recordID(at time.Time) mail.MessageID {
	return mail.NewMessageID(at, uint16(at.UnixMicro()%1000), [5]byte{})
}

// SearchResults holds what the sources have returned for one page of a search.
type SearchResults struct {
	Query string
	At    Position
	// Limit is the size of a page, and the number of results that each source was asked for.
	Limit          int
	Exact, Partial api.Search
	Records        api.Rejections
	// Total is the number of exact matches on all pages. It is a lower bound unless IsTotalKnown is set.
	Total        int
	IsTotalKnown bool
}

// IsEmpty reports whether no source has returned anything.
func (r *SearchResults) IsEmpty() bool {
	return len(r.Exact.Messages)+len(r.Partial.Messages)+len(r.Records.Rejections)+len(r.Records.Discards) == 0
}

// result is a message or a record in the merged list.
type result struct {
	id mail.MessageID
	at time.Time
	// Either message or record is set.
	message   *api.Found
	record    *api.Rejection
	isPartial bool
}

// isExact reports whether x is a message that matches exactly.
func (x result) isExact() bool { return x.message != nil && !x.isPartial }

// merge returns the results of all sources, in descending order of their IDs.
func (r *SearchResults) merge() (all []result) {
	for _, source := range []*api.Search{&r.Exact, &r.Partial} {
		for i := range source.Messages {
			m := &source.Messages[i]
			all = append(all, result{id: m.ID, at: m.At.Time, message: m, isPartial: source == &r.Partial})
		}
	}
	records := r.Records.All()
	for i := range records {
		all = append(all, result{id: recordID(records[i].At.Time), at: records[i].At.Time, record: &records[i]})
	}
	slices.SortStableFunc(all, func(a, b result) int { return strings.Compare(string(b.id), string(a.id)) })
	return all
}

// completeFrom returns the lowest ID down to which the sources have returned all their results, or "" if they have no
// more. A search for partial matches that has stopped early does not count, because it would hold back the others.
func (r *SearchResults) completeFrom() (lowest mail.MessageID) {
	if id, err := mail.ParseMessageID(r.Exact.Cursor); err == nil {
		lowest = id
	} else if n := len(r.Exact.Messages); n > 0 && r.Exact.Cursor != "" {
		lowest = r.Exact.Messages[n-1].ID
	}
	if n := len(r.Partial.Messages); n >= r.Limit && r.Partial.Cursor != "" {
		lowest = max(lowest, r.Partial.Messages[n-1].ID)
	}
	if n := len(r.Records.Rejections); n > 0 && r.Records.Cursor != "" {
		lowest = max(lowest, recordID(r.Records.Rejections[n-1].At.Time))
	}
	if n := len(r.Records.Discards); n > 0 && r.Records.MoreDiscards {
		lowest = max(lowest, recordID(r.Records.Discards[n-1].At.Time))
	}
	return lowest
}

// page returns the results that the page shows, newest first, and the start of the next page. That has no Cursor if
// there is none.
func (r *SearchResults) page() (shown []result, next Position) {
	shown = r.merge()
	next.below = r.completeFrom()
	if len(shown) > r.Limit {
		next.below = max(next.below, shown[r.Limit-1].id)
	}
	shown = slices.DeleteFunc(shown, func(x result) bool { return x.id < next.below })
	exact := 0
	for _, x := range shown {
		if x.isExact() {
			exact++
		}
	}
	next.Before = r.At.Before + exact
	next.Cursor = string(next.below)
	if exact == len(r.Exact.Messages) && r.Exact.Cursor != "" {
		next.Cursor = r.Exact.Cursor
	}
	if next.below == "" { // only an encrypted cursor may be left
		next.below = r.At.below
		if len(shown) > 0 {
			next.below = shown[len(shown)-1].id
		}
	}
	// A message gets its ID before it is accepted, and its row has the latter time.
	slices.SortStableFunc(shown, func(a, b result) int { return b.at.Compare(a.at) })
	return shown, next
}
