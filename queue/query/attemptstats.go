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
	// PerDomain also requests the totals of every domain.
	PerDomain bool `json:"each,omitempty"`
}

// attemptStatsRequest is an AttemptStats query for one shard.
type attemptStatsRequest struct {
	Shard uint16 `json:"shard"`
	AttemptStatsQuery
}

// AttemptStats holds delivery attempt statistics by hour since the Unix epoch and by domain.
type AttemptStats struct {
	Hours   map[uint32]index.OutcomeCounts `json:"hours"`
	Domains map[string]index.OutcomeCounts `json:"domains,omitempty"`
	// Missing describes the shards that failed or had no leader.
	Missing []string `json:"-"`
}

// add adds o to the total of h's domain if byDomain is set, and otherwise to the total of h's hour.
func (c *AttemptStats) add(h index.HourKey, o index.OutcomeCounts, byDomain bool) {
	if byDomain {
		sum := c.Domains[h.Domain]
		sum.Add(o)
		c.Domains[h.Domain] = sum
		return
	}
	sum := c.Hours[h.Hour]
	sum.Add(o)
	c.Hours[h.Hour] = sum
}

// serveAttemptStats reads one shard's delivery attempt statistics from this node's index.
func (client *Client) serveAttemptStats(_ context.Context, req attemptStatsRequest) (AttemptStats, error) {
	c := AttemptStats{Hours: map[uint32]index.OutcomeCounts{}, Domains: map[string]index.OutcomeCounts{}}
	if client.o.Index == nil {
		return c, index.ErrNotReady
	}
	err := client.o.Index.EachHourlyCount(req.Shard, req.From, req.Until, req.Domain,
		false, func(h index.HourKey, o index.OutcomeCounts) { c.add(h, o, false) })
	if err == nil && req.PerDomain {
		err = client.o.Index.EachHourlyCount(req.Shard, req.From, req.Until, "", true, func(h index.HourKey, o index.OutcomeCounts) {
			if h.Domain != "" {
				c.add(h, o, true)
			}
		})
	}
	return c, err
}

// AttemptStats sums the delivery attempt statistics of all shards. They reach back as far as the history is
// retained.
func (client *Client) AttemptStats(ctx context.Context, req AttemptStatsQuery) (AttemptStats, error) {
	sum := AttemptStats{Hours: map[uint32]index.OutcomeCounts{}, Domains: map[string]index.OutcomeCounts{}}
	shards, err := client.shards()
	if err != nil {
		return sum, err
	}
	responses, missing := queryBestEffort(ctx, client, shards, callAttemptStats, client.serveAttemptStats,
		func(shard uint16) attemptStatsRequest { return attemptStatsRequest{shard, req} })
	for _, c := range responses {
		for hour, o := range c.Hours {
			sum.add(index.HourKey{Hour: hour}, o, false)
		}
		for domain, o := range c.Domains {
			sum.add(index.HourKey{Domain: domain}, o, true)
		}
	}
	sum.Missing = missing
	return sum, nil
}
