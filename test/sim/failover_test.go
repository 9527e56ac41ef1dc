package sim_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
)

// When a node that leads every shard is partitioned, no client of another node waits for more than a second,
// although deduplicated mail cannot switch to another shard.
func TestClientsWaitBrieflyForAPartitionedLeader(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, in *load) {
		in.paused.Store(true)
		jitter := rand.New(rand.NewPCG(1, 5))
		c.net.SetLatency(func(_, _ string) time.Duration { return between(jitter, 0, 8*time.Millisecond) })
		for round := range 9 {
			victim := c.memberAt(round)
			for shard := cluster.ShardID(1); shard <= 3; shard++ {
				if err := c.transferLeadership(shard, victim); err != nil {
					c.log.complain("move shard %d to %s: %v", shard, victim, err)
				}
			}
			time.Sleep(time.Second)
			others := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return name == victim })
			var clients sync.WaitGroup
			for i := range 30 {
				if i == 10 {
					isolate(round, "both").begin(c, nil)
				}
				m := &testMessage{
					id: fmt.Sprint("probe", round, "-", i), at: time.Now(), node: others[i%2], size: 100, to: []string{"r0@sink1.example"}, again: true,
				}
				in.messages = append(in.messages, m)
				clients.Go(func() {
					if in.submitDirect(m); m.result != acknowledged || time.Since(m.at) > time.Second {
						c.log.complain("message %s on %s at %s: %s after %v: %s", m.id, m.node, c.log.clock(m.at), m.result, time.Since(m.at), m.reply)
					}
				})
				time.Sleep(between(c.random, 0, 40*time.Millisecond))
			}
			clients.Wait()
			c.net.Heal()
			time.Sleep(5 * time.Second)
		}
	}, func(*runLog, verdict) {})
}
