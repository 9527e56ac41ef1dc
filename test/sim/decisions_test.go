package sim_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/delivery/suspension"
	"quorumta/queue/state"
)

// decision is an operator's pause of a sender, reroute of a domain or suppression of an address. Each has its own key,
// and is made once and ended once.
type decision struct {
	key string
	// message is submitted once a pause is confirmed. It is nil for other decisions.
	message *testMessage
	// endsAfter is how long the decision stands, or 0 if it outlasts the faults.
	endsAfter time.Duration

	// decisions.mu guards the fields below.
	phase decisionPhase
	// shards is how many shards there were at first. The entry moves if that changes.
	shards int
	// known holds the last phase that each node has obeyed for long enough to save it.
	known map[dataDir]decisionPhase
	// sightings holds since when each process has obeyed the current phase with a healthy disk.
	sightings map[*process]time.Time
	// deliveredBy lists the nodes that have delivered the message during the pause, until checkKnown has judged them.
	deliveredBy []string
}

// dataDir identifies a node's data until its disk is replaced.
type dataDir struct {
	node   string
	diskID int
}

func (m *machine) dataDir() dataDir { return dataDir{m.name, m.diskID} }

// decisionPhase is what the operator has been told about a decision.
type decisionPhase int

const (
	unconfirmed decisionPhase = iota
	inEffect
	ending
	ended
)

// savingTime is how long a node with a healthy disk may take to save and obey a decision that it has received.
const savingTime = 500 * time.Millisecond

// decisions makes an operator's decisions among the faults, and checks that they hold (PROTOCOL 72).
type decisions struct {
	mu      sync.Mutex // guards all and the decisions in it
	all     []*decision
	running sync.WaitGroup
	// finished ends checkKnown, because incidents roll disks back.
	finished bool
}

// drawDecisions returns a schedule of bursts of decisions.
func drawDecisions(r *rand.Rand, duration time.Duration) (s schedule) {
	for at := 2 * time.Second; at < duration; at += between(r, time.Second, 4*time.Second) {
		var burst []*decision
		for i := range 4 {
			d := newDecision(fmt.Sprintf("d%d.%d", len(s), i), r.IntN(4))
			if r.IntN(3) > 0 {
				d.endsAfter = between(r, time.Second, 12*time.Second)
			}
			burst = append(burst, d)
		}
		node := r.IntN(60)
		s = append(s, fault{at: at, name: "the operator pauses, reroutes and suppresses", begin: func(c *Cluster, _ *sink) func() {
			for i, d := range burst {
				c.decisions.start(c, d, node+i)
			}
			return nil
		}})
	}
	return s
}

// newDecision returns a reroute for kind 0, a suppression for kind 1, and otherwise a pause.
func newDecision(name string, kind int) *decision {
	d := &decision{known: map[dataDir]decisionPhase{}, sightings: map[*process]time.Time{}}
	switch kind {
	case 0:
		d.key = suspension.ReroutePrefix + name + ".example"
	case 1:
		d.key = "suppressed/billing/" + name + "@sink1.example"
	default:
		d.message = &testMessage{id: name, to: []string{"r0@sink1.example"}, size: 100, result: refused}
		d.key = suspension.Key(suspension.SubjectSender, d.message.from())
	}
	return d
}

// start makes a decision in the background, through the member with the given number. Its message and its end go
// through the following members.
func (ds *decisions) start(c *Cluster, d *decision, node int) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d.shards = len(c.newestMap().Shards)
	ds.all = append(ds.all, d)
	ds.running.Go(func() {
		entry := state.Entry{Key: d.key, Value: "sink2.example", By: "ann"}
		if !c.confirms(node, func(p *process) error { return p.queue.SetOperatorEntry(context.Background(), entry) }) {
			return // it may take effect at any time, or never
		}
		ds.advance(d, inEffect)
		if d.message != nil {
			d.message.node = c.memberAt(node + 1)
			d.message.at = time.Now()
			(&load{cluster: c}).submitDirect(d.message)
			d.message.elapsed = time.Since(d.message.at)
		}
		if d.endsAfter > 0 {
			time.Sleep(d.endsAfter)
			ds.end(c, d, node+2)
		}
	})
}

// end repeats the deletion of a decision until a member confirms it.
func (ds *decisions) end(c *Cluster, d *decision, node int) {
	ds.advance(d, ending)
	remove := func(p *process) error { return p.queue.DeleteEntry(context.Background(), d.key, "ann", "") }
	for ; !c.log.failed(); node++ {
		if c.confirms(node, remove) {
			ds.advance(d, ended)
			return
		}
		time.Sleep(time.Second)
	}
}

// confirms runs a command on the member with the given number, and reports whether the operator sees it succeed.
func (c *Cluster) confirms(node int, command func(*process) error) bool {
	p := c.process(c.memberAt(node))
	if p == nil || !p.gate.enter() {
		return false
	}
	defer p.gate.inside.Done()
	return command(p) == nil && !p.dead.Load()
}

// advance records a decision's next phase.
func (ds *decisions) advance(d *decision, phase decisionPhase) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d.phase = phase
	clear(d.sightings)
}

// recordDelivery notes that a node has delivered the mail of a sender. It may be called from any goroutine.
func (ds *decisions) recordDelivery(node, from string) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, d := range ds.all {
		if d.phase == inEffect && d.message != nil && d.message.from() == from {
			d.deliveredBy = append(d.deliveredBy, node)
		}
	}
}

// checkKnown complains if a node acts against what it has known, even before a crash.
func (ds *decisions) checkKnown(c *Cluster) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.finished {
		return
	}
	shards := len(c.newestMap().Shards)
	for _, d := range ds.all {
		if shards != 0 && d.shards != shards { // a node may see an entry leave one shard before it arrives in another
			d.shards = -1
			continue
		}
		for _, name := range d.deliveredBy {
			if m := c.machines[name]; m != nil && d.known[m.dataDir()] == inEffect {
				c.log.complain("PAUSE IGNORED: %s has delivered message %s, although it had known %s", name, d.message.id, d.key)
			}
		}
		d.deliveredBy = nil
		for _, name := range c.names {
			if m := c.machines[name]; !m.witness && (d.phase == inEffect || d.phase == ended) {
				d.observe(c, m)
			}
		}
	}
}

// observe compares a machine's view of a confirmed decision with what it has known.
func (d *decision) observe(c *Cluster, m *machine) {
	p := m.run.Load()
	if p == nil {
		return
	}
	_, exists := p.queue.GetEntry(d.key)
	agrees := exists == (d.phase == inEffect)
	// A node that has never seen the decision may still pass through it.
	mayLearn := d.phase == inEffect || d.known[m.dataDir()] == inEffect
	switch {
	case !agrees && d.known[m.dataDir()] == inEffect && d.phase == inEffect:
		c.log.complain("FORGOTTEN: %s has lost %s", m.name, d.key)
	case !agrees && d.known[m.dataDir()] == ended:
		c.log.complain("REVIVED: %s has %s again", m.name, d.key)
	case !agrees || !mayLearn || m.disk.IsHung() || m.disk.HasSpaceLimit() || !p.queue.EntriesSaved():
		delete(d.sightings, p)
	case d.sightings[p].IsZero():
		d.sightings[p] = time.Now()
	case time.Since(d.sightings[p]) >= savingTime:
		d.known[m.dataDir()] = d.phase
	}
}

// finish ends the faults, checks that all nodes agree, and ends the remaining pauses. It returns their messages.
func (ds *decisions) finish(c *Cluster, k *sink) (messages []*testMessage) {
	c.heal(k)
	ds.await(c)
	ds.checkAgreement(c)
	for i, d := range ds.all {
		if d.message != nil && d.phase != unconfirmed {
			messages = append(messages, d.message)
		}
		if d.message != nil && d.phase == inEffect {
			ds.running.Go(func() { ds.end(c, d, i) })
		}
	}
	ds.await(c)
	ds.finished = true
	return messages
}

// await waits until the operator's commands have returned.
func (ds *decisions) await(c *Cluster) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ds.running.Wait()
	}()
	c.await("the operator's decisions", func() error {
		select {
		case <-done:
			return nil
		default:
			return errors.New("one is not confirmed")
		}
	})
	<-done // after a violation the operator gives up
}

// checkAgreement waits until every running full node has exactly the confirmed decisions.
func (ds *decisions) checkAgreement(c *Cluster) {
	c.await("the nodes to agree with the confirmed decisions", func() error {
		for _, name := range c.names {
			p := c.process(name)
			for _, d := range ds.all {
				if p == nil || c.machines[name].witness || d.phase == unconfirmed {
					continue
				}
				if _, exists := p.queue.GetEntry(d.key); exists != (d.phase == inEffect) {
					return fmt.Errorf("DISAGREES: %s has %s: %t", name, d.key, exists)
				}
			}
		}
		return nil
	})
}

// Three of five nodes return from a power failure that follows the pauses at once. They deliver the mail of the shards that
// have a leader, and obey the pauses of those that have none.
func TestPausesOutlastTheirShardsLeader(t *testing.T) {
	t.Parallel()
	log := newRunLog(t)
	inVirtualTime(t, log, func(t *testing.T) {
		log.begin()
		defer log.report(t)
		runLoad(t, layout{nodes: 5}, 1, log, func(c *Cluster, k *sink, in *load) {
			in.paused.Store(true)
			c.awaitStable()
			for i := range 30 {
				c.decisions.start(c, &decision{key: suspension.Key(suspension.SubjectSender, fmt.Sprintf("spaused%d@sink1.example", i))}, i)
			}
			c.decisions.running.Wait()
			pauses := c.decisions.all
			c.decisions.all = nil
			shard, _ := c.newestMap().Shard(1)
			lost := []string{control.NameOf(shard.Replicas[0]), control.NameOf(shard.Replicas[1])}
			c.down(c.names...)
			returned := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return slices.Contains(lost, name) })
			c.up(returned...)
			c.pass(5*time.Second, 6*time.Second)

			for i, d := range pauses {
				for _, id := range []string{fmt.Sprint("paused", i), fmt.Sprint("ordinary", i)} {
					l := &testMessage{id: id, node: returned[i%3], at: time.Now(), to: []string{"r0@sink1.example"}}
					in.submitDirect(l)
					in.others = append(in.others, l)
					if d.phase != inEffect || l.result != acknowledged {
						log.complain("%s is in phase %d, and message %s was %s: %s", d.key, d.phase, id, l.result, l.reply)
					}
				}
			}
			c.await("the ordinary mail", func() error { return errorUnless(k.count() >= len(pauses), "some is waiting") })
			c.pass(10*time.Second, 11*time.Second)
			if leaked := k.count() - len(pauses); leaked != 0 || c.hasLeader(1) {
				log.complain("PAUSE IGNORED: %d paused messages were delivered; shard 1 has a leader: %t", leaked, c.hasLeader(1))
			}
			c.up(lost...)
			for i, d := range pauses {
				c.decisions.end(c, d, i)
			}
		})
	})
}
