package sim_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/test/sim"
)

// Each scenario in this file forces the rare interleaving that one safety check exists for.

// A vote must be durable, or a term can have two leaders. The leader dies, and the third node elects a new one
// and immediately loses power. The new leader is partitioned and writes entries that never commit. If the
// third node had forgotten its vote, it would elect the old leader for the same term.
func TestVotesAreKept(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		for range 3 {
			c.electTwice()
			if c.log.failed() {
				return
			}
		}
	}, func(*runLog, verdict) {})
}

// electTwice runs the scenario on shard 1.
func (c *Cluster) electTwice() {
	old := c.Leader(1)
	c.log.logf("%s leads, and dies", old)
	type election struct{ winner, voter string }
	elected := make(chan election, 1)
	var once atomic.Bool
	c.log.listen(func(on, shard, message string) {
		if shard != "1" || message != "raft: election won" || !once.CompareAndSwap(false, true) {
			return
		}
		voter := c.names[slices.IndexFunc(c.names, func(name string) bool { return name != old && name != on })]
		for _, name := range c.names {
			c.net.Partition(on, name)
		}
		c.PowerLoss(voter, 0)
		elected <- election{on, voter}
	})
	c.Crash(old)
	var e election
	select {
	case e = <-elected:
	case <-time.After(time.Minute):
		c.log.listen(nil)
		c.log.complain("no leader was elected for shard 1")
		return
	}
	c.log.listen(nil)
	c.log.logf("%s is elected and cut off, %s has lost power", e.winner, e.voter)
	c.proposeUncommitted(e.winner)
	c.Start(old)
	c.Start(e.voter)
	time.Sleep(8 * time.Second) // virtual time, to elect a leader and accept mail
	c.log.logf("heal")
	c.net.Heal()
	time.Sleep(4 * time.Second) // of virtual time
	c.log.complainAll(c.checkCounters())
	c.log.complainAll(c.checkReplicasEqual())
}

// proposeUncommitted makes the node propose entries that cannot commit, if it believes that it is the leader.
func (c *Cluster) proposeUncommitted(name string) {
	p := c.process(name)
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var marking sync.WaitGroup
	for range 12 {
		marking.Go(func() { _, _ = p.node.Digest(ctx, false) })
	}
	marking.Wait()
}

// A stale leader must not write entries in its successor's term (hashicorp/raft#695). The leader is muted and
// earlier responses to it are delayed, so it still believes that it leads when another node is elected. The
// new leader's heartbeats arrive first, on their own connection, and at that moment the old leader proposes.
// The load pauses beforehand, because entries of the old term would be detected as conflicts, and afterward,
// because a snapshot would overwrite the damage.
func TestNothingIsWrittenInAnothersTerm(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, in *load) {
		const rounds, required = 12, 3
		met := 0
		for range rounds {
			in.paused.Store(true)
			time.Sleep(2 * time.Second) // of virtual time
			if c.proposeBetween(1) {
				met++
			}
			c.log.logf("heal")
			c.net.Heal()
			time.Sleep(4 * time.Second) // virtual time, for the delayed requests to arrive
			c.log.complainAll(c.checkCounters())
			c.log.complainAll(c.checkReplicasEqual())
			if c.log.failed() || met == required {
				return
			}
			in.paused.Store(false)
			time.Sleep(2 * time.Second) // of virtual time
		}
		c.log.complain("only %d of %d leaders learned of the next term in time", met, rounds)
	}, func(*runLog, verdict) {})
}

// proposeBetween makes the shard's leader propose empty entries for its term just after it learns of a later
// term from a heartbeat alone. It reports whether the node still believed until then that it was the leader.
func (c *Cluster) proposeBetween(shard cluster.ShardID) bool {
	leader := c.Leader(shard)
	node := c.process(leader).node
	term, _ := node.Term(shard)
	var gone atomic.Bool
	c.log.listen(func(on, of, message string) {
		if on == leader && of == fmt.Sprint(shard) && message == "raft: failed to contact quorum of nodes, stepping down" {
			gone.Store(true)
		}
	})
	defer c.log.listen(nil)
	c.log.logf("%s is muted and its inbound traffic delayed", leader)
	c.net.Delay(leader, heartbeatsFirst(shard))
	time.Sleep(250 * time.Millisecond) // virtual time, until it has sent on both connections to each follower
	c.net.Mute(leader)
	const tick = time.Millisecond
	for end := time.Now().Add(4 * time.Second); termOf(node, shard) <= term; time.Sleep(tick) {
		if gone.Load() || time.Now().After(end) {
			return false
		}
	}
	c.log.logf("%s has heard of the next term", leader)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var proposing sync.WaitGroup
	for range 3 {
		proposing.Go(func() { _, _ = node.Propose(ctx, shard, term, event.Encode(event.Entry{Term: term})) })
	}
	proposing.Wait()
	return true
}

// termOf returns the newest term of the shard that the node knows of.
func termOf(node *cluster.Node, shard cluster.ShardID) uint64 {
	for _, s := range node.Status() {
		if s.ID == shard {
			return s.Term
		}
	}
	return 0
}

// heartbeatsFirst returns the delays for traffic to a shard's leader. Responses arrive one at a time, each
// before Raft's lease from the previous one expires; with one in transit on each of four connections, the
// leader lasts 3.4 s. Heartbeats arrive at once, and other requests only after the sender has given up. Each
// request is a single write, and a heartbeat ends in four zero fields: previous index, previous term, commit
// index and entries.
func heartbeatsFirst(shard cluster.ShardID) func(sim.Sent) time.Duration {
	const apart, givenUp = 650 * time.Millisecond, 3 * time.Second
	ours := fmt.Appendf(nil, `"shard":%d,`, shard)
	next := time.Now()
	return func(s sim.Sent) time.Duration {
		greeting := bytes.Equal(s.Data, s.Opening) || len(s.Data) == 1
		switch {
		case !bytes.Contains(s.Opening, ours), greeting:
			return 0
		case s.FromListener:
			next = next.Add(apart)
			return time.Until(next)
		case bytes.Contains(s.Opening, []byte(`"appends":true`)) && bytes.HasSuffix(s.Data, make([]byte, 4)):
			return 0
		}
		return givenUp
	}
}

// The state that a snapshot covers is on disk before the log is compacted, so it survives a cluster-wide power
// loss.
func TestStatesSurvivePowerLoss(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		for range 3 {
			time.Sleep(8 * time.Second) // of virtual time
			c.log.logf("power is lost everywhere")
			for _, name := range c.names {
				c.PowerLoss(name, 0)
			}
			for _, name := range c.names {
				c.Start(name)
			}
			time.Sleep(3 * time.Second) // of virtual time
			c.log.complainAll(c.checkCounters())
			if c.log.failed() {
				return
			}
		}
	}, func(*runLog, verdict) {})
}

// A snapshot contains more than its metadata says and records its applied index, so no entry is applied twice
// (PROTOCOL 5).
func TestSnapshotsAreNotFoldedAgain(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		const late = "n3"
		var installed atomic.Bool
		c.log.listen(func(on, _, message string) {
			if on == late && message == "raft: Installed remote snapshot" {
				installed.Store(true)
			}
		})
		defer c.log.listen(nil)
		c.Crash(late)
		time.Sleep(30 * time.Second) // virtual time, for the others to compact their logs
		c.Start(late)
		time.Sleep(5 * time.Second) // of virtual time
		if !installed.Load() {
			c.log.complain("%s got no snapshot", late)
		}
		c.log.complainAll(c.checkCounters())
		c.log.complainAll(c.checkReplicasEqual())
	}, func(*runLog, verdict) {})
}

// A claim that was decided in one term and committed in another is rejected (PROTOCOL 14).
func TestOldDecisionsAreRefused(t *testing.T) {
	inCluster(t, func(c *Cluster, k *sink, _ *load) {
		k.setBehavior(sinkBehavior{deferDot: 100})
		tried := 0
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			tried += c.claimLate()
		}
		if tried == 0 {
			c.log.complain("no message was pending in 20 s")
		}
		k.setBehavior(normalBehavior)
	}, func(*runLog, verdict) {})
}

// claimLate makes each shard's leader propose a claim that appears to come from an earlier term, for one
// pending message. It returns the number of claims proposed.
func (c *Cluster) claimLate() (tried int) {
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		for _, shard := range p.node.Shards() {
			term, ok := p.node.Term(shard)
			if !ok {
				continue
			}
			view, done, err := p.node.View(shard)
			if err != nil {
				continue
			}
			claim := pendingClaim(view, p.queue.Process())
			done()
			if claim == nil {
				continue
			}
			entry := event.Encode(event.Entry{Term: term - 1, Groups: []event.Group{*claim}})
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
			results, err := p.node.Propose(ctx, shard, term, entry)
			cancel()
			if err != nil {
				continue
			}
			tried++
			if got := state.Result(results[0]); got != state.WrongTerm && got != state.UnknownMessage {
				c.log.complain("a claim of %s in shard %d that was decided in term %d and committed in term %d: %v", claim.ID, shard, term-1, term, got)
			}
		}
	}
	return tried
}

// pendingClaim returns a claim for the pending recipients of some message that is not held, or nil.
func pendingClaim(r state.Reader, by event.Process) (claim *event.Group) {
	state.EachQueued(r, "", func(id mail.MessageID) bool {
		m, _ := state.Load(r, id)
		claimed := &event.Claimed{Number: m.Attempts + 1, By: by}
		for n, x := range m.Recipients {
			if x.Phase == state.Pending {
				claimed.Recipients = append(claimed.Recipients, uint32(n))
			}
		}
		if m.Held || len(claimed.Recipients) == 0 {
			return true
		}
		claim = &event.Group{ID: id, At: time.Now().UTC().Truncate(time.Millisecond), Events: []event.Event{claimed}}
		return false
	})
	return claim
}
