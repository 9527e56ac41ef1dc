package sim_test

import (
	"context"
	"testing"
	"time"

	"quorumta/cluster"
)

// inCluster runs f in virtual time on a settled three-node cluster under load. If the run has no violations,
// it calls then with the result.
func inCluster(t *testing.T, f func(c *Cluster, k *sink, in *load), then func(log *runLog, v verdict), zones ...string) {
	t.Parallel()
	log := newRunLog(t)
	inVirtualTime(t, log, func(t *testing.T) {
		log.begin()
		defer log.report(t)
		v := runLoad(t, layout{nodes: 3, zones: zones}, 1, log, func(c *Cluster, k *sink, in *load) {
			c.settle()
			f(c, k, in)
		})
		if !log.failed() {
			then(log, v)
		}
	})
}

// settle makes each node the leader of one shard, and waits for the others to learn of it.
func (c *Cluster) settle() {
	for i, name := range c.names {
		for shard := cluster.ShardID(i + 1); c.Leader(shard) != name; time.Sleep(500 * time.Millisecond) {
			_ = c.transferLeadership(shard, name) // fails while the node is still starting
		}
	}
	time.Sleep(2 * time.Second) // of virtual time
}

// transferLeadership moves the shard's leadership to the named node.
func (c *Cluster) transferLeadership(shard cluster.ShardID, name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c.log.logf("move shard %d to %s", shard, name)
	return c.process(name).node.Transfer(ctx, shard, name)
}

// bootTime is how long a node may take from its start until it accepts mail.
const bootTime = 2 * time.Second

// A graceful restart causes no doubts or duplicates, and only the restarting node refuses mail.
func TestGracefulRestartCausesNoDuplicates(t *testing.T) {
	type absence struct{ from, until time.Time }
	down := map[string]absence{}
	var from time.Time
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		from = time.Now()
		for _, name := range c.names {
			c.log.logf("stop %s", name)
			stopped := time.Now()
			c.Stop(name)
			c.log.logf("%s has stopped", name)
			time.Sleep(2 * time.Second) // of virtual time
			c.log.logf("start %s", name)
			c.Start(name)
			down[name] = absence{stopped, time.Now().Add(bootTime)}
			time.Sleep(bootTime + 3*time.Second) // of virtual time
		}
	}, func(log *runLog, v verdict) {
		if v.copies > 0 || len(v.doubts) > 0 {
			log.complain("%d duplicates, in doubt: %v", v.copies, v.doubts)
		}
		for _, l := range v.messages {
			a := down[l.node]
			tolerated := l.result == refused && !l.at.Before(a.from) && l.at.Before(a.until)
			if l.result != acknowledged && !l.at.Before(from) && !tolerated {
				log.complain("message %s on %s at %s, %s after it stopped: %s, %q", l.id, l.node, log.clock(l.at), l.at.Sub(a.from), l.result, l.reply)
			}
		}
	})
}

// A planned leadership transfer causes no refusals, doubts or duplicates.
func TestLeadershipTransferCausesNoRefusals(t *testing.T) {
	var from time.Time
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		from = time.Now()
		for i := range 12 {
			shard, to := cluster.ShardID(1+i%3), c.names[(i+i/3+1)%3]
			if err := c.transferLeadership(shard, to); err != nil {
				c.log.complain("move shard %d to %s: %v", shard, to, err)
			}
			time.Sleep(time.Second) // of virtual time
		}
	}, func(log *runLog, v verdict) {
		if v.copies > 0 || len(v.doubts) > 0 {
			log.complain("%d duplicates, in doubt: %v", v.copies, v.doubts)
		}
		for _, l := range v.messages {
			if l.result != acknowledged && !l.at.Before(from) {
				log.complain("message %s on %s at %s: %s, %q", l.id, l.node, log.clock(l.at), l.result, l.reply)
			}
		}
	})
}

// When one node dies, the others refuse no mail.
func TestSurvivingNodesKeepAcceptingMail(t *testing.T) {
	var from time.Time
	dead := ""
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		dead = c.Leader(1)
		from = time.Now()
		c.PowerLoss(dead, 0)
		time.Sleep(10 * time.Second) // of virtual time
	}, func(log *runLog, v verdict) {
		for _, l := range v.messages {
			if l.node != dead && l.at.After(from) && l.result != acknowledged {
				log.complain("message %s on %s at %s, %s after it died: %s, %q", l.id, l.node, log.clock(l.at), l.at.Sub(from), l.result, l.reply)
			}
		}
	})
}

// A node that returns after a long absence counts toward the quorum at once: another may die three seconds
// later.
func TestReturningNodeCountsTowardQuorum(t *testing.T) {
	var from time.Time
	dead := ""
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		c.Crash("n1")
		time.Sleep(32 * time.Second) // of virtual time
		c.Start("n1")
		time.Sleep(3 * time.Second)
		dead = "n2"
		from = time.Now()
		c.Crash(dead)
		time.Sleep(20 * time.Second)
	}, func(log *runLog, v verdict) {
		const takeover = 3 * time.Second
		for _, l := range v.messages {
			if l.node != dead && l.at.After(from.Add(takeover)) && (l.result != acknowledged || l.elapsed > time.Second) {
				log.complain("message %s on %s at %s, %s after %s died: %s after %s, %q",
					l.id, l.node, log.clock(l.at), l.at.Sub(from), dead, l.result, l.elapsed, l.reply)
			}
		}
	})
}

// With high latency, many entries are in flight when a leader dies. None may be acknowledged before a majority
// has it.
func TestFailoverWithHighLatencyLosesNothing(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		c.net.SetLatency(func(from, to string) time.Duration {
			if from[0] != 'n' || to[0] != 'n' {
				return 0
			}
			return 40 * time.Millisecond
		})
		time.Sleep(5 * time.Second) // of virtual time
		for range 6 {
			dead := c.Leader(1)
			c.log.logf("power lost on %s", dead)
			c.PowerLoss(dead, 0)
			time.Sleep(6 * time.Second)
			c.Start(dead)
			time.Sleep(6 * time.Second)
		}
	}, func(log *runLog, v verdict) {
		if len(v.messages) == 0 {
			log.complain("no letter was sent")
		}
	})
}
