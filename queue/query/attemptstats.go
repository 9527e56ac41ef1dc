package query

import (
	"context"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/search/index"
)

const callAttemptStats rpc.Method[attemptStatsRequest, AttemptStats] = "queue.outcomes"

// AttemptStatsQuery is a query for delivery attempt statistics.
type AttemptStatsQuery struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
	// Domain restricts the query to one recipient domain, unless it is empty.
	Domain string `json:"domain,omitempty"`
	// Each also requests the totals of every domain.
	Each bool `json:"each,omitempty"`
}

// attemptStatsRequest is an Outcomes query for one shard.
type attemptStatsRequest struct {
	Shard uint16 `json:"shard"`
	AttemptStatsQuery
}

// AttemptStats holds delivery attempt statistics by hour since the Unix epoch and by domain.
type AttemptStats struct {
	Hours   map[uint32]index.Outcomes `json:"hours"`
	Domains map[string]index.Outcomes `json:"domains,omitempty"`
	// Missing describes the shards that failed or had no leader.
	Missing []string `json:"-"`
}

// add adds o to the total of h's domain if domain is set, and otherwise to the total of h's hour.
func (c *AttemptStats) add(h index.Hour, o index.Outcomes, domain bool) {
	if domain {
		sum := c.Domains[h.Domain]
		sum.Add(o)
		c.Domains[h.Domain] = sum
		return
	}
	sum := c.Hours[h.Hour]
	sum.Add(o)
	c.Hours[h.Hour] = sum
}

// serveOutcomes reads one shard's delivery attempt statistics from this node's index.
func (qc *Client) serveOutcomes(_ context.Context, req attemptStatsRequest) (AttemptStats, error) {
	c := AttemptStats{Hours: map[uint32]index.Outcomes{}, Domains: map[string]index.Outcomes{}}
	if qc.o.Index == nil {
		return c, index.ErrNotReady
	}
	err := qc.o.Index.Outcomes(req.Shard, req.From, req.Until, req.Domain, false, func(h index.Hour, o index.Outcomes) { c.add(h, o, false) })
	if err == nil && req.Each {
		err = qc.o.Index.Outcomes(req.Shard, req.From, req.Until, "", true, func(h index.Hour, o index.Outcomes) {
			if h.Domain != "" {
				c.add(h, o, true)
			}
		})
	}
	return c, err
}

// Outcomes sums the delivery attempt statistics of all shards. They reach back as far as the history is
// retained.
func (qc *Client) Outcomes(ctx context.Context, req AttemptStatsQuery) (AttemptStats, error) {
	sum := AttemptStats{Hours: map[uint32]index.Outcomes{}, Domains: map[string]index.Outcomes{}}
	shards, err := qc.shards()
	if err != nil {
		return sum, err
	}
	responses, missing := queryBestEffort(ctx, qc, shards, callAttemptStats, qc.serveOutcomes, func(shard uint16) attemptStatsRequest { return attemptStatsRequest{shard, req} })
	for _, c := range responses {
		for hour, o := range c.Hours {
			sum.add(index.Hour{Hour: hour}, o, false)
		}
		for domain, o := range c.Domains {
			sum.add(index.Hour{Domain: domain}, o, true)
		}
	}
	sum.Missing = missing
	return sum, nil
}
