package query

import (
	"context"
	"sync"

	"quorumta/internal/rpc"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

const callTotals rpc.Method[totalsRequest, totals.ShardSummary] = "queue.totals"

// totalsRequest asks for a shard's totals of one month.
type totalsRequest struct {
	Shard uint16 `json:"shard"`
	totals.Query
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
			responses[i], stale[i], errs[i] = queryLeader(ctx, client, shard, callTotals, client.serveTotals, totalsRequest{shard, q})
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
	return summary, nil
}

// serveTotals answers from this node's replica.
func (client *Client) serveTotals(_ context.Context, r totalsRequest) (summary totals.ShardSummary, err error) {
	r.Month = totals.MonthOf(r.Month)
	err = client.o.Replicas.View(r.Shard, func(view state.Reader) { summary = state.SumTotals(view, r.Shard, r.Query) })
	return summary, err
}
