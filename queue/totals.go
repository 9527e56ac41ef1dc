package queue

import (
	"context"
	"fmt"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

// archiveInterval is how often a leader checks whether its shard is retiring and has totals to copy.
const archiveInterval = 5 * time.Second

// MonthlyTotals returns the cluster's totals of one month.
func (q *Queue) MonthlyTotals(ctx context.Context, query totals.Query) (totals.Summary, error) {
	return q.queries.MonthlyTotals(ctx, query)
}

// archiveTotalsLoop archives a shard's daily totals whenever the shard is retiring, until ctx ends. The shard is not
// deleted before that has succeeded. Only the first of consecutive failures is logged.
func (q *Queue) archiveTotalsLoop(ctx context.Context, shard uint16) {
	failing := false
	for timeutil.Sleep(ctx, archiveInterval) {
		if s, ok := q.node.Map().Shard(shard); !ok || !s.Retiring {
			continue
		}
		err := q.archiveTotals(ctx, shard)
		if err != nil && !failing && ctx.Err() == nil {
			q.o.Log.Warn("failed to copy the daily totals of a retiring shard; retrying", "shard", shard, "error", err)
		}
		failing = err != nil
	}
}

// archiveTotals copies a shard's totals to the shard of the audit log, which is never retired, and records that.
func (q *Queue) archiveTotals(ctx context.Context, shard uint16) error {
	target, err := q.auditShard()
	if err != nil || target == shard {
		return err
	}
	var archived event.TotalsArchived
	var cursor []byte
	for first := true; first || cursor != nil; first = false {
		var page *event.TotalsCopied
		err := q.shards.View(shard, func(r state.Reader) { page, cursor = state.CopyTotals(r, shard, cursor) })
		if err != nil || page == nil {
			return err
		}
		if first {
			archived.Version = page.Version
		}
		if err := q.proposeTotals(ctx, target, page); err != nil {
			return err
		}
	}
	return q.proposeTotals(ctx, shard, &archived)
}

// proposeTotals tries once to commit an event about a shard's totals.
func (q *Queue) proposeTotals(ctx context.Context, shard uint16, e event.Event) error {
	v := q.shards.Propose(ctx, shard, event.Group{ID: q.newMessageID(shard), Events: []event.Event{e}})
	if v.Err == nil && !v.Result.OK() {
		return fmt.Errorf("shard %d has rejected the event %s (%s)", shard, e.Kind(), v.Result)
	}
	return v.Err
}
