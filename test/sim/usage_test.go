package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// The bound on disk usage, scaled to the simulation's stores, whose bulk files take 1 MiB.
const (
	// maxBulk bounds a node's bulk files while mail flows.
	maxBulk = 5 << 20
	// With an empty queue there is no bulk file. The log is an empty WAL and a few tables,
	// and the state is at most twice its rows plus the tables that await a compaction.
	maxIdleLog = 2 << 20
	stateSlack = 2 << 20
	// retentionTime covers the 8 s for which a stalled replica is waited for, and a pass before and after.
	retentionTime = 30 * time.Second
	// reclaimTime is how long space may take to come back.
	reclaimTime = time.Minute
)

// checkDiskUsage checks that disk usage follows the queue (PROTOCOL 9). It expects a healthy
// cluster with an empty queue, and leaves one.
//
// The space of the run so far must come back first. Then one shard receives a single message
// and stays idle, while more mail than the bound passes through another. In half of the
// clusters that can spare a node, one is down during that time.
func (c *Cluster) checkDiskUsage() {
	if !c.checkUsage || !c.awaitBaseline("after the faults") {
		return
	}
	full := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return c.machines[name].witness })
	busy, idle := full[0], full[len(full)-1]
	zone := c.machines[busy].zone
	if c.inOneZone() {
		return
	}
	c.sendLarge(idle, 0)
	if len(full) == len(c.names) && len(full) >= 3 && zone == "" && c.random.IntN(2) == 0 {
		down := full[1]
		c.log.logf("%s is down while disk usage is checked", down)
		c.Crash(down)
		// Data is retained for a replica that has just fallen behind. The bound below has no
		// term for that, so it applies once the leaders have given up on the replica.
		c.sendLarge(busy, -1)
		time.Sleep(retentionTime)
		defer func() {
			c.Start(down)
			c.awaitSettled()
			c.awaitBaseline("after " + down + " returned")
		}()
	}
	for i := 1; i <= 14 && !c.log.failed(); i++ {
		c.sendLarge(busy, i)
		time.Sleep(500 * time.Millisecond)
		for _, name := range c.names {
			if used := c.bytesIn(name, "bulk"); used > maxBulk && c.process(name) != nil {
				c.log.complain("disk usage: %s has %d bytes of bulk files next to an idle shard", name, used)
			}
		}
	}
	if err := c.awaitEmptyQueue(drainTime); err != nil {
		c.log.complain("disk usage: the queue does not empty: %v", err)
	}
	c.awaitBaseline("with an idle shard")
}

// inOneZone reports whether mail must reach two zones and only one is left.
// The cluster is then right to reject all mail.
func (c *Cluster) inOneZone() bool {
	zone := c.machines[c.names[0]].zone
	if zone != "" && len(c.fullMembers()) == 1 {
		return true // a witness replicates no shard of a sole full member
	}
	return zone != "" && !slices.ContainsFunc(c.names, func(name string) bool { return c.machines[name].zone != zone })
}

// sendLarge submits a message that takes half a bulk file, and retries until it is accepted.
func (c *Cluster) sendLarge(node string, number int) {
	l := &testMessage{id: fmt.Sprint("usage", number), node: node, size: 500_000, to: []string{"r0@sink1.example"}}
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		if (&load{cluster: c}).submitDirect(l); l.result == acknowledged {
			return
		}
		if time.Now().After(end) {
			c.log.complain("disk usage: %s does not accept mail: %s", node, l.reply)
			return
		}
	}
}

// awaitBaseline reports whether all running nodes return to the usage of an empty queue in time.
func (c *Cluster) awaitBaseline(phase string) bool {
	for end := time.Now().Add(reclaimTime); !c.log.failed(); time.Sleep(time.Second) {
		var errs []error
		for _, name := range c.names {
			errs = append(errs, c.aboveBaseline(name))
		}
		err := errors.Join(errs...)
		if err == nil {
			return true
		}
		if time.Now().After(end) {
			c.log.complain("disk usage: space does not come back %s: %v", phase, err)
		}
	}
	return false
}

// aboveBaseline returns an error if a running node uses more than an empty queue needs.
func (c *Cluster) aboveBaseline(name string) error {
	p := c.process(name)
	if p == nil {
		return nil
	}
	bulk, log := c.bytesIn(name, "bulk"), c.bytesIn(name, "log")
	if bulk > 0 || log > maxIdleLog {
		return fmt.Errorf("%s has %d bytes of bulk files and %d of log", name, bulk, log)
	}
	var rows int64
	for _, shard := range p.node.Shards() {
		if view, done, err := p.node.View(shard); err == nil { // otherwise it has no replica
			view.Scan(nil, nil, func(key, value []byte) bool {
				rows += int64(len(key) + len(value))
				return true
			})
			done()
		}
	}
	if state := c.bytesIn(name, "state"); state > 2*rows+stateSlack {
		return fmt.Errorf("%s has %d bytes of state for %d bytes of rows", name, state, rows)
	}
	return nil
}

// bytesIn returns the size of the files in a subdirectory of the node's data directory.
func (c *Cluster) bytesIn(name, dir string) (total int64) {
	disk := c.machines[name].disk
	files, err := disk.List(disk.PathJoin("data", dir))
	if err != nil {
		c.log.complain("disk usage: list %s on %s: %v", dir, name, err)
	}
	for _, file := range files {
		if info, err := disk.Stat(disk.PathJoin("data", dir, file)); err == nil { // it may be gone by now
			total += info.Size()
		}
	}
	return total
}
