package query

import (
	"maps"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
)

// minShardLimit is the number of matches below which another round costs more than asking a shard for all of them.
const minShardLimit = 128

// searchMerge merges the shards' matches into one page. Each shard is asked for about its share of the page, and
// continues where it has stopped if that is not enough.
type searchMerge struct {
	limit int
	// pending lists the shards of the next round. It is empty once the page is complete.
	pending []uint16
	// until holds the lowest ID examined in each shard that may have more matches.
	until map[uint16]mail.MessageID
	// horizon is the highest of those IDs, or "" if there is none. No match from there on is missing.
	horizon mail.MessageID
	// found holds all matches so far, newest first. The first settled ones are not below the horizon.
	found   []search.Result
	settled int
}

// newSearchMerge starts a page of up to limit matches below the cursor.
func newSearchMerge(shards []uint16, cursor mail.MessageID, limit int) *searchMerge {
	m := &searchMerge{limit: limit, pending: shards, until: map[uint16]mail.MessageID{}, found: []search.Result{}}
	for _, id := range shards {
		m.until[id] = cursor
	}
	return m
}

// request returns the request for a pending shard.
func (m *searchMerge) request(shard uint16, q syntax.Query) search.Request {
	needed := m.limit - m.settled
	share := needed * 5 / 4 / len(m.pending)
	return search.Request{Query: q, Before: m.until[shard], Limit: min(needed, max(share, minShardLimit))}
}

// add takes the responses of the pending shards, and selects the shards of the next round.
func (m *searchMerge) add(pages []search.Page) {
	for i, p := range pages {
		m.found = append(m.found, p.Messages...)
		switch id := m.pending[i]; {
		case !p.More:
			delete(m.until, id)
		case m.until[id] == "" || p.Until < m.until[id]: // a shard that has timed out may not have advanced
			m.until[id] = p.Until
		}
	}
	slices.SortFunc(m.found, func(a, b search.Result) int { return strings.Compare(string(b.ID), string(a.ID)) })
	var oldest mail.MessageID // older matches cannot be on the page
	if len(m.found) >= m.limit {
		oldest = m.found[m.limit-1].ID
	}
	m.horizon = ""
	m.pending = nil
	for _, id := range slices.Sorted(maps.Keys(m.until)) {
		m.horizon = max(m.horizon, m.until[id])
		if m.until[id] > oldest {
			m.pending = append(m.pending, id)
		}
	}
	for m.settled < len(m.found) && m.found[m.settled].ID >= m.horizon {
		m.settled++
	}
}

// result returns the page, and the cursor of the next one or "".
func (m *searchMerge) result() (messages []search.Result, cursor string) {
	if m.settled > m.limit {
		return m.found[:m.limit], string(m.found[m.limit-1].ID)
	}
	return m.found[:m.settled], string(m.horizon)
}
