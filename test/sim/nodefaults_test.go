package sim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"quorumta/cluster/control"
	"quorumta/queue/event"
)

// playNodeFaults breaks some nodes for each destination, but never all full replicas of a shard. It then sends mail
// while it kills or pauses leaders and helpers. The mail must arrive before any node is repaired, unless it was
// greylisted. The messages are returned, so that their copies are judged like all others.
func (c *Cluster) playNodeFaults(k *sink, in *load, random *rand.Rand) []*testMessage {
	c.heal(k)
	c.graph.stop()
	in.paused.Store(true)
	if c.awaitSettled(); c.log.failed() {
		return nil
	}
	for i := range destinations {
		if err := k.openHost("sink1", destinationAddress(i).String()+":25"); err != nil {
			c.t.Fatal(err)
		}
	}
	sides := c.drawNodeFaults(random)
	defer c.nodeFaults.Store(nil)
	if len(sides) == 0 {
		return nil
	}
	var sending sync.WaitGroup
	messages := make([]*testMessage, 120)
	for i := range messages {
		l := &testMessage{id: fmt.Sprint(1_000_000 + i), node: c.memberAt(random.IntN(60)), size: 100}
		l.to = []string{"r0@" + destinationName(i%destinations)}
		if i%destinations != greylistingDestination {
			l.to = append(l.to, "r1@"+destinationName(random.IntN(greylistingDestination)))
		}
		messages[i] = l
		sending.Go(func() {
			time.Sleep(time.Duration(i) * 125 * time.Millisecond)
			l.at = time.Now()
			in.send(l)
		})
	}
	for _, name := range sides {
		c.pass(time.Second, 4*time.Second)
		c.disrupt(name, random)
	}
	sending.Wait()
	c.await("mail that some replica can deliver", func() error { return checkArrived(k, messages) })
	c.checkDelegations(messages)
	return messages
}

// drawNodeFaults installs random faults. It returns a faulty node and a healthy one for the first destination, in
// random order, or nil if a shard has only one full replica.
func (c *Cluster) drawNodeFaults(random *rand.Rand) (sides []string) {
	placed := c.newestMap()
	full := slices.DeleteFunc(slices.Clone(c.names), placed.Witness)
	fewest := len(full)
	for _, s := range placed.Shards {
		replicas := slices.DeleteFunc(slices.Clone(s.Replicas), func(id string) bool { return placed.Witness(control.NameOf(id)) })
		fewest = min(fewest, len(replicas))
	}
	if fewest < 2 {
		return nil
	}
	faults := nodeFaults{}
	for i := range destinations {
		kinds := []nodeFault{refusesConnections, dropsPackets, resolverFails, resolverDenies}
		switch {
		case i < configuredDestinations:
			kinds = append(kinds, lookupFails, notOnAllowList, notOnAllowList)
		case i == greylistingDestination:
			kinds = []nodeFault{greylisted}
		}
		random.Shuffle(len(full), func(a, b int) { full[a], full[b] = full[b], full[a] })
		for _, name := range full[:1+random.IntN(fewest-1)] {
			kind := kinds[random.IntN(len(kinds))]
			faults[nodeAt{name, destinationName(i)}] = kind
			c.log.logf("on %s, for %s: %s", name, destinationName(i), kind)
			if kind == resolverDenies { // two such nodes would rightly bounce the mail while the third is down
				kinds = slices.DeleteFunc(kinds, func(f nodeFault) bool { return f == resolverDenies })
			}
		}
		if i == 0 {
			sides = []string{full[0], full[len(full)-1]}
		}
	}
	c.nodeFaults.Store(&faults)
	if random.IntN(2) == 0 {
		slices.Reverse(sides)
	}
	return sides
}

// disrupt kills or pauses a node for some seconds.
func (c *Cluster) disrupt(name string, random *rand.Rand) {
	if random.IntN(2) == 0 {
		c.log.logf("kill %s", name)
		c.Crash(name)
		defer c.Start(name)
	} else {
		c.log.logf("pause %s", name)
		c.net.Pause(name)
		defer c.net.Resume(name)
	}
	c.pass(time.Second, 8*time.Second)
}

// checkArrived returns an error if an acknowledged message has not reached a destination that does not greylist.
func checkArrived(k *sink, messages []*testMessage) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, l := range messages {
		for _, to := range l.to {
			if l.result == acknowledged && i%destinations != greylistingDestination && k.copies[copyOf{l.id, to}] == 0 {
				return fmt.Errorf("NOT TAKEN OVER: %s has not reached %s", l.queued, to)
			}
		}
	}
	return nil
}

// checkDelegations records a violation if greylisted mail was delegated.
func (c *Cluster) checkDelegations(messages []*testMessage) {
	delegated := 0
	for i, l := range messages {
		if l.result != acknowledged {
			continue
		}
		c.await("the history of "+string(l.queued), func() error {
			_, history, err := c.process(c.Leader(l.queued.Shard())).queue.Show(context.Background(), l.queued)
			for _, record := range history {
				if e, ok := record.Event.(*event.Claimed); ok && e.Delegation.Helper != "" {
					delegated++
					if i%destinations == greylistingDestination {
						c.log.complain("EVADED: %s was delegated after %s", l.queued, e.Delegation.Reason)
					}
				}
			}
			return err
		})
	}
	c.t.Logf("%d attempts were delegated", delegated)
}
