package query

import (
	"context"
	"sync"

	"quorumta/internal/rpc"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

const callTotals rpc.Method[totalsRequest, totalsResponse] = "queue.totals"

// totalsRequest asks for a shard's totals of one month.
type totalsRequest struct {
	Shard uint16 `json:"shard"`
	totals.Query
	// Cursor, if set, asks only for a further page of series.
	Cursor []byte `json:"cursor,omitempty"`
}

// totalsResponse holds a shard's totals with one page of its series.
type totalsResponse struct {
	totals.ShardSummary
	// Next is the cursor of the next page, if there is one.
	Next []byte `json:"next,omitempty"`
}

// shardID implements request.
func (r totalsRequest) shardID() uint16 { return r.Shard }

// MonthlyTotals adds up the daily totals of all shards. The result names the shards that did not answer.
func (client *Client) MonthlyTotals(ctx context.Context, q totals.Query) (totals.Summary, error) {
	shards, err := client.shards()
	if err != nil {
		return totals.Summary{}, err
	}
	responses := make([]totals.ShardSummary, len(shards))
	stale := make([]bool, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, shard := range shards {
		wg.Go(func() {
			responses[i], stale[i], errs[i] = client.shardTotals(ctx, shard, q)
		})
	}
	wg.Wait()
	var summary totals.Summary
	for i, shard := range shards {
		switch {
		case errs[i] != nil:
			summary.Unreachable = append(summary.Unreachable, shard)
		case stale[i]:
			summary.Stale = append(summary.Stale, shard)
		}
	}
	summary.Sums, summary.Gaps = totals.Combine(responses)
	summary.Gaps = totals.MergeGaps(summary.Gaps, q.Month, client.o.Now())
	summary.Volumes = totals.Measure(q.Month, responses)
	if !q.Since.IsZero() {
		summary.Recent = totals.CountSince(q.Since, responses)
	}
	return summary, nil
}

// shardTotals returns a shard's totals with all of its series, and whether any part may be out of date.
func (client *Client) shardTotals(ctx context.Context, shard uint16, q totals.Query) (totals.ShardSummary, bool, error) {
	request := totalsRequest{Shard: shard, Query: q}
	page, stale, err := queryLeader(ctx, client, shard, callTotals, client.serveTotals, request)
	summary := page.ShardSummary
	for err == nil && page.Next != nil {
		request.Cursor = page.Next
		var pageStale bool
		page, pageStale, err = queryLeader(ctx, client, shard, callTotals, client.serveTotals, request)
		summary.Series = append(summary.Series, page.Series...)
		stale = stale || pageStale
	}
	if err != nil {
		return totals.ShardSummary{}, stale, err
	}
	return summary, stale, nil
}

// serveTotals answers from this node's replica.
func (client *Client) serveTotals(_ context.Context, r totalsRequest) (response totalsResponse, err error) {
	r.Month = totals.MonthOf(r.Month)
	err = client.o.Replicas.View(r.Shard, func(view state.Reader) {
		if r.Cursor == nil {
			response.ShardSummary = state.SumTotals(view, r.Shard, r.Query)
		}
		response.Series, response.Next = state.ReadSeries(view, r.Query, r.Cursor)
	})
	return response, err
}
