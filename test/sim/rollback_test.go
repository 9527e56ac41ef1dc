package sim_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/health"
	"quorumta/test/sim"
)

// diskImage is a snapshot of a machine's disk.
type diskImage struct {
	disk   *sim.Disk
	diskID int
}

// drawSnapshots returns a schedule that takes a snapshot of every disk at a random moment among the faults.
func drawSnapshots(r *rand.Rand, lasts time.Duration) schedule {
	return schedule{{at: between(r, min(time.Second, lasts/2), lasts), name: "take snapshots of all disks", begin: func(c *Cluster, _ *sink) func() {
		for _, name := range c.names {
			c.machines[name].earlier = diskImage{c.snapshot(name), c.machines[name].diskID}
		}
		return nil
	}}}
}

// snapshot returns an atomic copy of a node's disk, with or without the unsynced writes.
func (c *Cluster) snapshot(name string) *sim.Disk {
	c.log.logf("take a snapshot of %s", name)
	disk := c.machines[name].disk.PowerLoss(100*c.random.IntN(2), c.random)
	disk.RemoveSpaceLimit()
	return disk
}

// earlierSnapshot returns the snapshot of the node's disk from among the faults, or else a new one.
func (c *Cluster) earlierSnapshot(name string) *sim.Disk {
	if m := c.machines[name]; m.earlier.disk != nil && m.earlier.diskID == m.diskID {
		return m.earlier.disk
	}
	return c.snapshot(name)
}

// copyFiles returns a copy of a running node's files, in which each file is from another moment.
func (c *Cluster) copyFiles(name string) *sim.Disk {
	c.log.logf("copy the files of %s", name)
	disk, err := c.machines[name].disk.CopyFiles("data", func() { time.Sleep(between(c.random, 0, 300*time.Millisecond)) })
	if err != nil {
		c.log.complain("copy the files of %s: %v", name, err)
	}
	c.machines[name].torn = true
	return disk
}

// restore replaces the disk of a node that is down.
func (c *Cluster) restore(name string, disk *sim.Disk) {
	c.log.logf("the disk of %s is rolled back", name)
	c.machines[name].disk = disk
}

// rollBackOne restores one node from an earlier copy of its disk while the others keep running. They have all
// its entries by then, so nothing may be lost or duplicated. If evident is set, they have seen it confirm more
// than it returns with, so it must stop voting until it is rebuilt (PROTOCOL 63).
func (c *Cluster) rollBackOne(copyDisk func(name string) *sim.Disk, evident bool) {
	if len(c.names) < 3 || len(c.fullMembers()) < 2 {
		c.resize(3, 3, 0)
	}
	if !c.awaitStable() {
		return
	}
	name := c.shuffled(c.names)[0]
	disk := copyDisk(name)
	before := c.appliedByShard(name)
	c.pass(3*time.Second, 15*time.Second)
	confirmed := !maps.Equal(before, c.appliedByShard(name))
	c.pass(time.Second, 2*time.Second) // so that the others learn of it
	c.down(name)
	if !c.awaitLeaders() || !c.pass(2*time.Second, 4*time.Second) {
		return
	}
	var stopped atomic.Bool // a rebuild can be too quick for polling
	c.log.listen(func(on, _, message string) {
		if on == name && message == "the shard's replica has stopped" {
			stopped.Store(true)
		}
	})
	c.restore(name, disk)
	c.up(name)
	c.pass(6*time.Second, 15*time.Second)
	c.log.listen(nil)
	if m := c.machines[name]; evident && confirmed && !stopped.Load() && !m.idle {
		c.log.complain("UNDETECTED ROLLBACK: %s has returned with less than it had confirmed, and none of its replicas has stopped", name)
	}
	if c.repairReplicas() {
		c.machines[name].torn = false
		c.rebootInTurn()
	}
}

// appliedByShard returns the applied indexes of a node's replicas.
func (c *Cluster) appliedByShard(name string) map[cluster.ShardID]uint64 {
	applied := map[cluster.ShardID]uint64{}
	if p := c.process(name); p != nil {
		for _, s := range p.node.Status() {
			if slices.ContainsFunc(s.Replicas, func(r health.ReplicaStatus) bool { return r.Node == name }) {
				applied[s.ID] = s.Applied
			}
		}
	}
	return applied
}

// rollBackSeveral restores all nodes, or all but one, from snapshots of different times. The node with the
// newest data boots last, when the others have continued the log without it. Mail from the time of the
// snapshots may be lost or duplicated, but later mail may not.
func (c *Cluster) rollBackSeveral(in *load) {
	if !c.resize(3, maxMembers, 0) {
		return
	}
	names, from := c.shuffled(c.names), time.Now()
	newest, older := names[0], names[1:]
	disks := map[string]*sim.Disk{}
	for _, name := range older {
		disks[name] = c.snapshot(name)
		c.pass(0, 500*time.Millisecond)
	}
	in.light.Store(false) // so that the newest log stays the longest for a while
	c.pass(12*time.Second, 16*time.Second)
	in.light.Store(true)
	if c.random.IntN(2) == 0 {
		disks[newest] = c.snapshot(newest)
		c.pass(0, 2*time.Second)
	}
	c.log.recordRollback(from)
	c.keys.bringBackOldKeys()
	c.down(names...)
	for _, name := range names {
		if disks[name] != nil {
			c.restore(name, disks[name])
		}
	}
	c.up(older...)
	c.awaitLeaders()
	c.pass(time.Second, 3*time.Second)
	c.up(newest)
	c.pass(10*time.Second, 15*time.Second)
	if c.repairReplicas() {
		c.rebootInTurn()
	}
}

// rollBackToSingle restores the first node of a grown cluster from a snapshot of when it was the only member.
// It must stop before it accepts mail, and stay stopped even if it can reach no other node (PROTOCOL 60).
func (c *Cluster) rollBackToSingle() {
	if !c.resize(1, 1, 0) {
		return
	}
	first := c.names[0]
	disk := c.snapshot(first)
	if !c.resize(3, 3, 0) {
		return
	}
	c.down(first)
	if !c.awaitLeaders() || !c.pass(2*time.Second, 4*time.Second) {
		return
	}
	c.restore(first, disk)
	c.up(first)
	m := c.machines[first]
	if !c.await(first+" to stop", func() error { return errorUnless(m.idle, "it is still running") }) {
		return
	}
	for _, other := range c.names[1:] {
		c.net.Partition(first, other)
	}
	m.idle = false
	c.up(first)
	if c.pass(5*time.Second, 6*time.Second) && !m.idle {
		c.log.complain("SECOND CLUSTER: %s runs again after it had learned that it is obsolete", first)
	}
	c.net.Heal()
	c.repairReplicas()
}

// handleExit deals with a node that has failed during an incident, which only a torn file copy excuses.
func (c *Cluster) handleExit(name string) {
	if m := c.machines[name]; m.torn {
		m.idle = true
		return
	}
	c.log.complain("%s has exited although its disk is healthy", name)
}

// repairReplicas does what the manual asks for after a restore: a node that does not start, or whose replicas
// are not rebuilt automatically, rejoins with an empty data directory. It reports whether all replicas then run.
func (c *Cluster) repairReplicas() bool {
	stopped := func(name string) bool {
		p := c.process(name)
		return p != nil && slices.ContainsFunc(append(p.node.Status(), p.node.ControlStatus()), func(s health.ShardStatus) bool { return s.Stopped != "" })
	}
	end := time.Now().Add(20 * time.Second)
	c.await("automatic rebuilds", func() error {
		return errorUnless(!slices.ContainsFunc(c.names, stopped) || time.Now().After(end), "a replica is stopped")
	})
	for _, name := range c.names {
		if !c.log.failed() && (c.machines[name].idle || stopped(name)) {
			c.operator.die(name)()
			c.operator.begin("rebuild "+name, c.operator.startEmpty(name)...)
			c.awaitOperator()
		}
	}
	return c.awaitStable()
}

// rebootInTurn reboots the nodes, each a moment before the previous one is back, so that every replica has to
// supply what it has confirmed.
func (c *Cluster) rebootInTurn() {
	previous := ""
	for _, name := range c.shuffled(c.names)[:min(len(c.names), 3)] {
		c.down(name)
		c.Start(previous)
		c.awaitLeaders()
		c.pass(time.Second, 2*time.Second)
		previous = name
	}
	c.up(previous)
}
