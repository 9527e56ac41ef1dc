package sim_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster"
	"quorumta/cluster/store"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// zonesOfThree has a majority in one zone, so a committed entry is not necessarily in two zones.
var zonesOfThree = []string{"a", "a", "b"}

// If the only node of the second zone is partitioned, clients get a 451 at once and no mail is accepted into a
// single zone (PROTOCOL 49). Queued mail is still delivered, and everything recovers when the zone returns.
func TestSingleZoneAcceptsNoMail(t *testing.T) {
	const soon = 8 * time.Second // time to notice the start or end of a partition
	var cut, healed time.Time
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		time.Sleep(10 * time.Second) // of virtual time
		cut = time.Now()
		c.log.logf("zone b is cut off")
		c.net.Partition("n1", "n3")
		c.net.Partition("n2", "n3")
		time.Sleep(40 * time.Second) // of virtual time
		if totals, err := c.process("n1").queue.Count(context.Background()); err != nil || totals.Total > 0 {
			c.log.complain("queued mail is not delivered: %+v, %v", totals, err)
		}
		if err := c.process("n1").node.CheckAccepting(1); err == nil {
			c.log.complain("shard 1 reports that it accepts mail")
		}
		healed = time.Now()
		c.log.logf("zone b is back")
		c.net.Heal()
		time.Sleep(20 * time.Second) // of virtual time
	}, func(log *runLog, v verdict) {
		accepted := 0
		for _, l := range v.messages {
			inTwo := l.at.After(healed.Add(soon)) || l.at.Before(cut) && l.at.After(cut.Add(-soon)) && l.pause == 0
			during := l.at.After(cut.Add(soon)) && l.at.Add(l.pause).Before(healed)
			switch {
			case during && (l.result == acknowledged || l.elapsed > time.Second):
				log.complain("message %s on %s at %s, %s after the cut: %s after %s, %q",
					l.id, l.node, log.clock(l.at), l.at.Sub(cut), l.result, l.elapsed, l.reply)
			case l.at.After(healed.Add(soon)) && l.result != acknowledged:
				log.complain("message %s on %s at %s, %s after the zone was back: %s, %q", l.id, l.node, log.clock(l.at), l.at.Sub(healed), l.result, l.reply)
			case inTwo && l.result == acknowledged:
				accepted++
			}
		}
		if accepted < 100 {
			log.complain("only %d messages were accepted while both zones were up", accepted)
		}
	}, zonesOfThree...)
}

// Whenever the majority zone is lost, the other zone's disk has every acknowledged message, so the cluster can
// be recovered from it.
func TestSurvivingZoneHasAllAcknowledgedMail(t *testing.T) {
	has := map[mail.MessageID]bool{}
	var died time.Time
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		time.Sleep(10 * time.Second) // of virtual time
		died = time.Now()
		c.log.logf("zone a dies")
		for _, name := range c.names {
			c.PowerLoss(name, 0)
		}
		disk := c.machines["n3"].disk.PowerLoss(100, rand.New(rand.NewPCG(1, 1)))
		s, err := store.Open(store.Options{
			Dir: "data", FS: disk, MemoryBytes: 8 << 20, Log: slog.New(slog.DiscardHandler), OnFatal: func(err error) { c.log.complain("%v", err) },
		})
		if err != nil {
			c.log.complain("open what is left: %v", err)
			return
		}
		defer func() { _ = s.Close() }()
		for shard := range cluster.ShardID(3) {
			if err := collectAccepted(s, shard+1, has); err != nil {
				c.log.complain("read what is left of shard %d: %v", shard+1, err)
			}
		}
	}, func(log *runLog, v verdict) {
		count := 0
		for _, l := range v.messages {
			if l.result != acknowledged || l.at.Add(l.pause+l.elapsed).After(died) {
				continue
			}
			if count++; !has[l.queued] {
				log.complain("message %s on %s at %s was acknowledged as %s, and zone b does not have it", l.id, l.node, log.clock(l.at), l.queued)
			}
		}
		if count < 100 {
			log.complain("only %d messages were acknowledged", count)
		}
	}, zonesOfThree...)
}

// collectAccepted adds the IDs of all messages in the shard's state and log to has.
func collectAccepted(s *store.Store, shard cluster.ShardID, has map[mail.MessageID]bool) error {
	st, err := s.State(shard, "c1")
	if err != nil {
		return err
	}
	view := st.View()
	defer view.Close()
	note := func(id mail.MessageID) bool { has[id] = true; return true }
	state.EachQueued(view, "", note)
	state.EachCompletedID(view, note)
	log, err := s.Log(shard)
	if err != nil {
		return err
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, _ := log.Tail()
	for index := max(first, 1); index <= last; index++ {
		var l raft.Log
		if err := log.GetLog(index, &l); err != nil {
			return err
		}
		if l.Type != raft.LogCommand || len(l.Data) == 0 {
			continue
		}
		entry, err := event.Decode(l.Data)
		if err != nil {
			return err
		}
		for _, g := range entry.Groups {
			if g.Events[0].Kind() == event.KindAccepted {
				has[g.ID] = true
			}
		}
	}
	return nil
}
