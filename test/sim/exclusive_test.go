package sim_test

import (
	"context"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/queue/event"
)

// checkExclusiveLeaders reports a shard whose mail two nodes may deliver at the same time (PROTOCOL 25).
func (c *Cluster) checkExclusiveLeaders() {
	holders := map[cluster.ShardID]string{}
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		for _, shard := range p.node.Shards() {
			if _, ok := p.node.Term(shard); !ok {
				continue
			}
			// The first holder is checked again, because it may have handed over between the two calls.
			if other := c.process(holders[shard]); other != nil {
				if _, stillLeading := other.node.Term(shard); stillLeading {
					c.log.complain("TWO LEADERS: %s and %s may both deliver the mail of shard %d", holders[shard], name, shard)
				}
			}
			holders[shard] = name
		}
	}
}

// A partitioned leader is replaced while its lease is valid. Its successor commits entries at once, but delivers
// only when that lease has ended (PROTOCOL 26).
func TestEarlyElectionLeavesOneDeliveringLeader(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		overlaps := 0
		for range 4 {
			time.Sleep(4 * time.Second) // of virtual time
			old := c.Leader(1)
			term, _ := c.process(old).node.Term(1)
			for _, name := range c.names {
				if name != old {
					c.net.Partition(old, name)
				}
			}
			for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end) && !c.log.failed(); time.Sleep(5 * time.Millisecond) {
				c.checkExclusiveLeaders()
				if _, leased := c.process(old).node.Term(1); leased && c.commitsAfter(term) {
					overlaps++
				}
			}
			c.net.Heal()
		}
		if overlaps == 0 {
			c.log.complain("no successor committed an entry during its predecessor's lease")
		}
	}, func(*runLog, verdict) {})
}

// commitsAfter reports whether a node commits an entry of shard 1 in the term after the given one.
func (c *Cluster) commitsAfter(term uint64) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, name := range c.names {
		if _, err := c.process(name).node.Propose(ctx, 1, term+1, event.Encode(event.Entry{Term: term + 1})); err == nil {
			return true
		}
	}
	return false
}
