package sim_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"quorumta/cluster/control"
)

// incident names a sequence of faults and administrative actions that independent random faults are unlikely
// to produce. Each schedule ends with one, in whatever cluster its faults have left. The seed chooses the nodes
// and the timing.
type incident string

const (
	witnessAway      incident = "a witness leaves and returns"
	addressChanges   incident = "addresses change in quick succession"
	memberChanges    incident = "members change in quick succession"
	pauses           incident = "machines are paused"
	rollbackOne      incident = "one disk is rolled back"
	rollbackFar      incident = "one disk is rolled back to a moment among the faults"
	rollbackSeveral  incident = "several disks are rolled back"
	rollbackToFiles  incident = "one node is restored from a file copy"
	rollbackToSingle incident = "the first node is rolled back to when it was alone"
)

// incidents is indexed by the seed. Its length is coprime to the periods in layoutOf.
var incidents = [17]incident{
	rollbackToFiles, rollbackSeveral, rollbackOne, addressChanges, rollbackFar, pauses,
	witnessAway, memberChanges, rollbackSeveral, rollbackToSingle, witnessAway, addressChanges,
	rollbackSeveral, rollbackFar, rollbackToFiles, witnessAway, memberChanges,
}

// play waits for the cluster to recover from earlier faults, and then runs the incident under a light load.
func (i incident) play(c *Cluster, k *sink, in *load) {
	if c.log.failed() {
		return
	}
	c.heal(k)
	c.graph.stop()
	in.light.Store(true)
	if c.awaitSettled(); c.log.failed() {
		return
	}
	if i == witnessAway || i == memberChanges || i == rollbackToSingle {
		// These change the number of shards, during which deduplication is not guaranteed (PROTOCOL 36).
		in.once.Store(true)
		c.await("resubmissions to end", func() error { return errorUnless(in.resubmitting.Load() == 0, "some continue") })
	}
	c.log.logf("incident: %s", i)
	switch i {
	case witnessAway:
		c.keepWitnessAway(in)
	case addressChanges:
		c.changeAddresses()
	case memberChanges:
		c.changeMembers()
	case pauses:
		c.pauseMachines()
	case rollbackOne:
		c.rollBackOne(c.snapshot, true)
	case rollbackFar: // the node may have had no replicas then
		c.rollBackOne(c.earlierSnapshot, false)
	case rollbackToFiles:
		c.rollBackOne(c.copyFiles, true)
	case rollbackSeveral:
		c.rollBackSeveral(in)
	case rollbackToSingle:
		c.rollBackToSingle()
	}
}

// await checks the invariants and lets the operator work until check returns nil. It reports whether that
// happened before any violation. Nothing else is failing meanwhile, so a timeout is a violation.
func (c *Cluster) await(what string, check func() error) bool {
	for end := time.Now().Add(5 * time.Minute); !c.log.failed(); time.Sleep(100 * time.Millisecond) {
		for _, name := range c.Reap() {
			c.handleExit(name)
		}
		c.operator.advance()
		c.checkInvariants()
		err := check()
		if err == nil {
			return !c.log.failed()
		}
		if time.Now().After(end) {
			c.log.complain("timed out waiting for %s: %v", what, err)
		}
	}
	return false
}

// pass lets a random time between least and most pass, as await does.
func (c *Cluster) pass(least, most time.Duration) bool {
	end := time.Now().Add(between(c.random, least, most))
	return c.await("time to pass", func() error { return errorUnless(!time.Now().Before(end), "it is too early") })
}

func errorUnless(ok bool, text string) error {
	if ok {
		return nil
	}
	return errors.New(text)
}

// awaitOperator waits until the operator has finished its change.
func (c *Cluster) awaitOperator() bool {
	return c.await("the operator", func() error {
		if !c.operator.busy() {
			return nil
		}
		return errors.Join(errors.New("it cannot "+c.operator.change), c.checkPlacement())
	})
}

// awaitStable waits until all replicas are placed and have leaders.
func (c *Cluster) awaitStable() bool {
	c.operator.begin("wait for the cluster to settle")
	return c.awaitOperator()
}

// awaitLeaders waits until every group has an active leader.
func (c *Cluster) awaitLeaders() bool {
	return c.await("leaders", func() error {
		lacking := func(s control.Shard) bool { return s.SealedVersion == 0 && !c.hasLeader(s.ID) }
		return errorUnless(!slices.ContainsFunc(c.newestMap().Groups(), lacking), "a group has none")
	})
}

// resize adds and removes nodes until the cluster has between least and most full members, and the given
// number of witnesses. It reports whether the cluster has settled in that shape.
func (c *Cluster) resize(least, most, witnesses int) bool {
	for {
		full := c.fullMembers()
		switch others := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return !c.machines[name].witness }); {
		case len(full) < least:
			c.operator.grow()
		case len(others) > witnesses:
			c.operator.shrink(others[0])
		case len(full) > most:
			c.operator.shrink(full[1+c.random.IntN(len(full)-1)])
		case len(others) < witnesses:
			c.operator.addWitness()
		default:
			return c.awaitStable()
		}
		if !c.awaitOperator() {
			return false
		}
	}
}

// shuffled returns the names in a random order.
func (c *Cluster) shuffled(names []string) []string {
	names = slices.Clone(names)
	c.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names
}

// keepWitnessAway makes a witness miss a compaction, so that it gets a snapshot. Then one full member misses
// mail, and the other dies: the witness must supply that mail (PROTOCOL 48). In the first round the cluster is
// idle around the snapshot, so the snapshot ends exactly where the lagging member's log does.
func (c *Cluster) keepWitnessAway(in *load) {
	const compaction = 11 * time.Second // a little more than the reclaimer's interval
	for _, idle := range []bool{true, false} {
		if !c.resize(2, 2, 1) {
			return
		}
		full := c.shuffled(c.fullMembers())
		witness := c.names[slices.IndexFunc(c.names, func(name string) bool { return c.machines[name].witness })]
		c.down(witness)
		c.pass(2*time.Second, 5*time.Second)
		in.paused.Store(idle)
		c.pass(3*compaction, 4*compaction)
		c.up(witness)
		c.pass(3*time.Second, 5*time.Second)
		c.down(full[0])
		in.paused.Store(false)
		c.pass(compaction+3*time.Second, 2*compaction)
		c.down(full[1])
		c.up(full[0])
		c.awaitLeaders()
		c.up(full[1])
	}
}

// down cuts the power to the machines.
func (c *Cluster) down(names ...string) {
	for _, name := range names {
		c.log.logf("%s loses power", name)
		c.PowerLoss(name, 0)
	}
}

// up starts the nodes.
func (c *Cluster) up(names ...string) {
	for _, name := range names {
		c.log.logf("%s is started", name)
		c.Start(name)
	}
}

// changeAddresses restarts one node after another on a new address, which only its own configuration has. The
// next is killed as soon as all are ready.
func (c *Cluster) changeAddresses() {
	if !c.resize(3, maxMembers, 0) {
		return
	}
	names := c.shuffled(c.names)
	for move := range 2 * len(names) {
		m := c.machines[names[move%len(names)]]
		c.Crash(m.name)
		m.seeds = maps.Clone(m.seeds)
		m.seeds[m.name] = fmt.Sprintf("%s:%d", m.name, 7901+move)
		c.log.logf("%s moves to %s", m.name, m.seeds[m.name])
		c.Start(m.name)
		if !c.await("all nodes to be ready", func() error {
			ready := func(name string) bool { return c.process(name).isReady() || c.inOneZone() && c.hasLeader(0) }
			return errorUnless(!slices.ContainsFunc(names, func(name string) bool { return !ready(name) }), "one is not")
		}) {
			return
		}
	}
}

// changeMembers adds two nodes and removes two, without waiting for the cluster to settle in between.
func (c *Cluster) changeMembers() {
	if !c.resize(3, 3, 0) {
		return
	}
	o, old := c.operator, c.shuffled(c.names)
	first, second := o.join(o.newName(), false), o.join(o.newName(), false)
	steps := slices.Concat(first, second, o.leave(old[0]), o.leave(old[1]))
	if c.random.IntN(2) == 0 {
		steps = slices.Concat(first, o.leave(old[0]), second, o.leave(old[1]))
	}
	o.begin("replace "+old[0]+" and "+old[1], steps...)
	c.awaitOperator()
}

// pauseMachines pauses all machines and then some, as a hypervisor does for a snapshot or a migration, for
// longer than any timeout. They resume at different moments. Their timers keep running, so their disks are left
// alone: a hung write would look like a failed disk.
func (c *Cluster) pauseMachines() {
	for _, count := range []int{len(c.names), 1 + c.random.IntN(len(c.names))} {
		names := c.shuffled(c.names)[:count]
		c.log.logf("%v are paused", names)
		for _, name := range names {
			c.net.Pause(name)
		}
		c.pass(11*time.Second, 40*time.Second)
		for _, name := range names {
			c.log.logf("%s resumes", name)
			c.net.Resume(name)
			c.pass(0, 2*time.Second)
		}
		c.awaitLeaders()
	}
}
