package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/index"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

const (
	callSearch rpc.Method[searchRequest, search.Page] = "queue.search"
	// maxSearches limits concurrent searches on this node, so that they do not starve mail processing.
	maxSearches = 2
	// A search returns partial results after searchTimeout. A shard does so after shardSearchTimeout, so that
	// its response arrives in time.
	searchTimeout      = 5 * time.Second
	shardSearchTimeout = 4 * time.Second
)

// SearchResult holds search results, newest first.
type SearchResult struct {
	Messages []search.Result
	// Cursor requests older results. It is empty if there are none.
	Cursor string
	// Missing describes the shards that failed or may lack the newest messages, and other reasons why matches may be
	// missing.
	Missing []string
	// Since is the start of the retained history, or zero if there is none yet.
	Since time.Time

	// unlocated is set if a page had search.Page.Unlocated set.
	unlocated bool
}

// searchRequest is a search of one shard.
type searchRequest struct {
	Shard uint16 `json:"shard"`
	search.Request
}

// serveSearch waits for a free search slot and searches this node's replica.
func (client *Client) serveSearch(ctx context.Context, req searchRequest) (search.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, shardSearchTimeout)
	defer cancel()
	select {
	case client.searches <- struct{}{}:
		defer func() { <-client.searches }()
	case <-ctx.Done():
		return search.Page{}, errors.New("too many searches are running; try again later")
	}
	var unlocated atomic.Bool
	bound, err := client.withHops(ctx, &req.Query, &unlocated)
	if err != nil {
		return search.Page{}, err
	}
	req.Query = *bound
	local := search.Shard{
		Timeline: client.timeline(req.Shard),
		View:     func(f func(state.Reader)) error { return client.o.Replicas.View(req.Shard, f) },
		Count: func() (queuedCount uint64, err error) {
			err = client.o.Replicas.ViewCached(req.Shard, func(r state.Reader) { queuedCount = state.ReadCounts(r).Messages })
			return queuedCount, err
		},
	}
	if x := client.o.Index; x != nil {
		local.Index = func(q syntax.Query, queuedCount int, from time.Time, before mail.MessageID) (search.CandidateIterator, error) {
			return x.Find(req.Shard, index.Clauses(q), queuedCount, from, before)
		}
	}
	page, err := local.Find(ctx, req.Request, client.o.Now())
	page.Unlocated = unlocated.Load()
	return page, err
}

// Search returns the queued and completed messages that match q and are older than the cursor. After a few
// seconds it returns partial results with a cursor to continue from.
func (client *Client) Search(ctx context.Context, q syntax.Query, cursor string, limit int) (SearchResult, error) {
	found := SearchResult{Messages: []search.Result{}, Cursor: cursor}
	shards, err := client.shards()
	if err != nil {
		return found, err
	}
	if id := q.QueueID(); id != "" {
		shards = slices.DeleteFunc(slices.Clone(shards), func(s uint16) bool { return s != id.Shard() })
	}
	merge := newSearchMerge(shards, mail.MessageID(cursor), min(max(limit, 1), maxListed))
	lastRound := time.Now().Add(searchTimeout - shardSearchTimeout)
	for len(merge.pending) > 0 {
		client.searchRound(ctx, q, merge, &found)
		if len(found.Missing) > 0 || time.Now().After(lastRound) {
			break
		}
	}
	found.Messages, found.Cursor = merge.result()
	if found.unlocated {
		found.Missing = append(found.Missing, "the next hop of some recipients is unknown, because routing or DNS lookups have failed or taken too long")
	}
	return found, nil
}

// searchRound queries the pending shards once, and adds their matches to merge and everything else to the result.
func (client *Client) searchRound(ctx context.Context, q syntax.Query, merge *searchMerge, result *SearchResult) {
	pages, missing := queryBestEffort(ctx, client, merge.pending, methodFor(&q, callSearch), client.serveSearch, func(id uint16) searchRequest {
		return searchRequest{id, merge.request(id, q)}
	})
	result.Missing = append(result.Missing, missing...)
	for _, p := range pages {
		result.unlocated = result.unlocated || p.Unlocated
		if !p.Since.IsZero() && (result.Since.IsZero() || p.Since.Before(result.Since)) {
			result.Since = p.Since
		}
	}
	merge.add(pages)
}

// queryBestEffort queries the leaders of the shards concurrently and tolerates failures. missing describes
// each shard that failed or responded without a leader.
func queryBestEffort[Q, R any](
	ctx context.Context, client *Client, shards []uint16, method rpc.Method[Q, R], local func(context.Context, Q) (R, error), req func(uint16) Q,
) (responses []R, missing []string) {
	responses = make([]R, len(shards))
	warnings := make([]string, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() {
			r, stale, err := queryLeader(ctx, client, id, method, local, req(id))
			responses[i] = r
			warnings[i] = describeGap(id, stale, err)
		})
	}
	wg.Wait()
	return responses, slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}

// describeGap returns the warning about a shard for the results of queryLeader, or "" if its leader has responded.
func describeGap(shard uint16, stale bool, err error) string {
	switch {
	case err != nil:
		return fmt.Sprintf("shard %d is not responding: %v", shard, err)
	case stale:
		return fmt.Sprintf("shard %d has no reachable leader, so its newest messages may be missing", shard)
	}
	return ""
}
