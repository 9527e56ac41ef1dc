package sim_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"quorumta/cluster"
	"quorumta/test/sim"
)

// fault is a failure that is injected for some time.
type fault struct {
	at, duration time.Duration
	name         string
	begin        func(c *Cluster, s *sink) (end func()) // end is nil if the fault needs no cleanup
}

// schedule holds the faults of a run in chronological order.
type schedule []fault

// String formats the schedule for a failure report.
func (s schedule) String() string {
	var b strings.Builder
	for _, f := range s {
		fmt.Fprintf(&b, "  %8.3f  for %7.3f  %s\n", f.at.Seconds(), f.duration.Seconds(), f.name)
	}
	return b.String()
}

// drawSchedule generates random faults for the given cluster size and duration.
func drawSchedule(r *rand.Rand, nodes int, duration time.Duration) schedule {
	var s schedule
	for at := 3 * time.Second; at < duration; at += between(r, 2*time.Second, 12*time.Second) {
		f := drawFault(r, nodes)
		f.at = at
		if f.duration == 0 {
			f.duration = between(r, time.Second, 10*time.Second)
		}
		s = append(s, f)
		if r.IntN(4) > 0 {
			at += f.duration // otherwise the next fault overlaps this one
		}
	}
	return s
}

// with returns the two schedules merged.
func (s schedule) with(other schedule) schedule {
	return slices.SortedStableFunc(slices.Values(slices.Concat(s, other)), func(a, b fault) int { return cmp.Compare(a.at, b.at) })
}

func between(r *rand.Rand, minimum, maximum time.Duration) time.Duration {
	return (minimum + time.Duration(r.Int64N(int64(maximum-minimum)))).Truncate(time.Millisecond)
}

// drawFault generates one fault. Nodes and shards are chosen by number and resolved when the fault starts.
func drawFault(r *rand.Rand, nodes int) fault {
	one := func() int { return r.IntN(nodes) }
	two := func() (int, int) {
		a, others := r.IntN(nodes), max(nodes-1, 1)
		return a, (a + 1 + r.IntN(others)) % nodes
	}
	shard := one()
	keepPercent := []int{0, 0, 30, 70}[r.IntN(4)]
	switch n := r.IntN(26); n {
	case 0, 1:
		a, b := two()
		return cutBetween("cut %s from %s", a, b, (*sim.Network).Partition)
	case 2, 3:
		a, b := two()
		return cutBetween("cut one way from %s to %s", a, b, (*sim.Network).PartitionOneWay)
	case 4, 5:
		return isolate(one(), []string{"out", "in", "both"}[r.IntN(3)])
	case 6, 7, 8:
		f := leaderFault("pause the leader", shard, (*Cluster).Pause, (*Cluster).Resume)
		f.duration = between(r, 500*time.Millisecond, 9*time.Second)
		return f
	case 9:
		f := leaderFault("hang the disk of the leader", shard, (*Cluster).Hang, (*Cluster).Resume)
		f.duration = between(r, time.Second, 20*time.Second)
		return f
	case 10, 11, 12:
		return leaderFault("kill the leader", shard, (*Cluster).Crash, (*Cluster).Start)
	case 13, 14:
		return leaderFault(fmt.Sprintf("lose power, %d %% kept, on the leader", keepPercent), shard,
			func(c *Cluster, name string) { c.PowerLoss(name, keepPercent) }, (*Cluster).Start)
	case 15, 16:
		return outage(fmt.Sprintf("power lost everywhere, %d %% kept", keepPercent), keepPercent, func(int) int { return 0 })
	case 17:
		return outage(fmt.Sprintf("power lost on a majority, %d %% kept", keepPercent), keepPercent, func(nodes int) int { return (nodes - 1) / 2 })
	case 18:
		a := one()
		return fault{name: fmt.Sprintf("restart %s gracefully", nth(a)), begin: func(c *Cluster, _ *sink) func() {
			name := c.memberAt(a)
			c.Stop(name)
			return func() { c.Start(name) }
		}}
	case 19, 20, 21:
		return fillLeaderDisk(shard, int64(r.IntN(2*minFreeBytes)))
	case 22:
		return fault{name: "the sinks die", begin: func(_ *Cluster, s *sink) func() {
			s.close()
			return func() { _ = s.open() }
		}}
	default:
		return drawSinkFault(r)
	}
}

// nth returns the description of a node that was chosen by number.
func nth(n int) string { return fmt.Sprintf("node #%d", n+1) }

// cutBetween returns a fault that applies cut to the link between two nodes.
func cutBetween(desc string, a, b int, cut func(n *sim.Network, a, b string)) fault {
	return fault{name: fmt.Sprintf(desc, nth(a), nth(b)), begin: func(c *Cluster, _ *sink) func() {
		if a, b := c.memberAt(a), c.memberAt(b); a != b {
			c.log.logf("they are %s and %s", a, b)
			cut(c.net, a, b)
		}
		return c.net.Heal
	}}
}

// isolate returns a fault that partitions a node from the others in the given direction. "both" also cuts it
// off from the sinks.
func isolate(node int, direction string) fault {
	return fault{name: fmt.Sprintf("cut %s off, %s", nth(node), direction), begin: func(c *Cluster, _ *sink) func() {
		name := c.memberAt(node)
		c.log.logf("it is %s", name)
		others := slices.Clone(c.names)
		if direction == "both" {
			others = append(others, "sink1", "sink2")
		}
		for _, other := range others {
			if other == name {
				continue
			}
			if direction != "in" {
				c.net.PartitionOneWay(name, other)
			}
			if direction != "out" {
				c.net.PartitionOneWay(other, name)
			}
		}
		return c.net.Heal
	}}
}

// leaderFault returns a fault that applies begin and end to the node that leads a shard when the fault starts.
func leaderFault(desc string, shard int, begin, end func(*Cluster, string)) fault {
	return fault{name: fmt.Sprintf("%s of shard #%d", desc, shard+1), begin: func(c *Cluster, _ *sink) func() {
		id := c.shard(shard)
		name := c.Leader(id)
		c.log.logf("it is %s, of shard %d", name, id)
		begin(c, name)
		return func() { end(c, name) }
	}}
}

// fillLeaderDisk returns a fault that leaves little free space on a leader's disk. The node then gives up
// leadership and, if almost nothing is left, rejects mail.
func fillLeaderDisk(shard int, free int64) fault {
	return leaderFault(fmt.Sprintf("%d kB are left on the disk of the leader", free>>10), shard,
		func(c *Cluster, name string) {
			if m := c.machines[name]; m != nil && !*sleepless {
				m.disk.LimitFreeSpace(free)
			}
		},
		func(c *Cluster, name string) {
			if m := c.machines[name]; m != nil {
				m.disk.RemoveSpaceLimit()
				c.Start(name)
			}
		})
}

// shard returns the ID of shard n, modulo the number of shards.
func (c *Cluster) shard(n int) cluster.ShardID {
	for _, name := range c.names {
		if p := c.process(name); p != nil && len(p.node.Shards()) > 0 {
			all := p.node.Shards()
			return all[n%len(all)]
		}
	}
	return 1
}

// outage returns a fault that cuts the power to all but the spared nodes.
func outage(desc string, keepPercent int, spared func(nodes int) int) fault {
	return fault{name: desc, begin: func(c *Cluster, _ *sink) func() {
		for _, name := range c.names[spared(len(c.names)):] {
			c.PowerLoss(name, keepPercent)
		}
		return func() {
			for _, name := range c.names {
				c.Start(name)
			}
		}
	}}
}

func drawSinkFault(r *rand.Rand) fault {
	m := normalBehavior
	desc := ""
	switch r.IntN(4) {
	case 0:
		m.deferDot, desc = 30+r.IntN(70), "defer after the dot"
	case 1:
		m.deferRcpt, desc = 30+r.IntN(70), "defer recipients"
	case 2:
		m.closeLost, m.closeKept, desc = 20, 20, "close after the dot"
	case 3:
		m.delay, desc = between(r, time.Second, 10*time.Second), "are slow"
	}
	return fault{name: fmt.Sprintf("the sinks %s: %+v", desc, m), begin: func(_ *Cluster, s *sink) func() {
		s.setBehavior(m)
		return func() { s.setBehavior(normalBehavior) }
	}}
}

// restartTime is how long the supervisor waits before restarting a process that has exited.
const restartTime = 2 * time.Second

// action is the start or the end of a fault.
type action struct {
	at          time.Duration
	description string
	do          func()
}

// play injects the faults, and returns when all have ended or a violation is found.
func (s schedule) play(c *Cluster, k *sink) {
	start := time.Now()
	var agenda []action
	add := func(d action) {
		i, _ := slices.BinarySearchFunc(agenda, d.at+1, func(x action, at time.Duration) int { return int(x.at - at) })
		agenda = slices.Insert(agenda, i, d)
	}
	for _, f := range s {
		add(action{f.at, f.name, func() {
			end := f.begin(c, k)
			if end == nil {
				return
			}
			add(action{time.Since(start) + f.duration, "end: " + f.name, end})
		}})
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for len(agenda) > 0 && !c.log.failed() {
		for _, name := range c.Reap() {
			c.log.logf("%s has exited", name)
			add(action{time.Since(start) + restartTime, "start " + name, func() { c.Start(name) }})
		}
		c.operator.advance()
		c.checkInvariants()
		if d := agenda[0]; d.at <= time.Since(start) {
			agenda = agenda[1:]
			// Skip hung disks: reading a state could block on one, and only this goroutine resumes it.
			c.log.complainAll(c.checkCountersOn(slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return c.machines[name].disk.IsHung() })))
			c.log.logf("%s", d.description)
			d.do()
			continue
		}
		<-tick.C
	}
}

// heal ends all remaining faults and restarts stopped nodes.
func (c *Cluster) heal(k *sink) {
	c.log.logf("heal all")
	c.net.Heal()
	k.setBehavior(normalBehavior)
	for _, name := range c.names {
		c.Resume(name)
		c.machines[name].disk.RemoveSpaceLimit()
	}
	c.Reap()
	for _, name := range c.names {
		c.Start(name)
	}
}
