package sim_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

// lineage records which disk has used which Raft ID, and which cluster the nodes belong to.
type lineage struct {
	disks    int            // replacement disks so far
	owners   map[string]int // disk ID by Raft ID
	founders []string       // initial members, from the first cluster map that any node belonged to
	late     bool           // an initial member has not been started yet
}

func (l *lineage) newDisk() int {
	l.disks++
	return l.disks
}

// prepareBootstrap gives the initial members what init would write for them.
func (c *Cluster) prepareBootstrap(l layout) {
	c.lineage.owners = map[string]int{}
	for _, m := range c.machines {
		m.first.Initial = slices.Clone(c.names)
	}
	last := c.names[len(c.names)-1]
	c.machines[last].idle, c.lineage.late = l.late, l.late
	if l.absent {
		c.machines[c.names[0]].first.Absent = []string{last}
	}
}

// lateStart starts the last of the initial members.
func lateStart(nodes int, at time.Duration) fault {
	name := fmt.Sprintf("n%d", nodes)
	return fault{at: at, name: "start the late " + name, begin: func(c *Cluster, _ *sink) func() {
		c.machines[name].idle, c.lineage.late = false, false
		c.Start(name)
		return nil
	}}
}

// checkIdentities verifies that no two disks share a Raft ID, that there is only one cluster, and
// that no node accepts mail before the format version is known.
func (c *Cluster) checkIdentities() {
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		id, disk, m := name+"/"+p.node.Incarnation(), c.machines[name].diskID, p.node.Map()
		if !m.IsCurrentIncarnation(id) {
			continue
		}
		if owner, used := c.lineage.owners[id]; used && owner != disk {
			c.log.complain("%s is a member again after losing its data", id)
		}
		c.lineage.owners[id] = disk
		if c.lineage.founders == nil {
			c.lineage.founders = m.Control.InitialReplicas
		}
		if !slices.Equal(c.lineage.founders, m.Control.InitialReplicas) {
			c.log.complain("%s belongs to a second cluster of %v; the first is of %v", id, m.Control.InitialReplicas, c.lineage.founders)
		}
		if m.FormatVersion == 0 {
			c.log.complain("%s has bootstrapped without knowing the format version", id)
		}
	}
}

// rebuild gives a member an empty disk and starts it with its original files. The operator does
// nothing else.
func (o *operator) rebuild(name string) {
	o.begin("rebuild "+name, slices.Concat([]step{o.die(name)}, o.startEmpty(name))...)
}

// startEmpty returns the steps that start a stopped node on an empty disk and wait until it is a member.
func (o *operator) startEmpty(name string) []step {
	c := o.cluster
	return []step{do(func() {
		m := c.machines[name]
		m.disk, m.diskID, m.idle, m.first.Absent = stalls.NewDisk(), c.lineage.newDisk(), false, nil
		if len(m.first.Initial) == 1 { // the manual requires this once a single node has been joined by others
			m.seeds = maps.Clone(m.seeds)
			for _, other := range c.names {
				m.seeds[other] = other + ":7900"
			}
		}
		c.Start(name)
	}), func() bool {
		p := c.process(name)
		return p != nil && p.node.StartupWaitReason() == nil
	}}
}

// swapWhileDown replaces the member old while away is down, and then leaves away and the new member
// alone. They are a majority, so every shard must get a leader although away has never heard of its peer.
func (o *operator) swapWhileDown(unreachable, old, third string) {
	c, fresh := o.cluster, o.newName()
	down := func(names ...string) step {
		return do(func() {
			for _, name := range names {
				c.Crash(name)
				c.machines[name].idle = true
			}
		})
	}
	up := func(names ...string) step {
		return do(func() {
			for _, name := range names {
				c.machines[name].idle = false
				c.Start(name)
			}
		})
	}
	var moved []control.ShardID
	o.begin(fmt.Sprintf("replace %s while %s is down", old, unreachable), slices.Concat(
		[]step{down(unreachable)},
		o.join(fresh, false),
		[]step{
			o.command(old, func(ctx context.Context, node *cluster.Node) error {
				if _, listed := node.Map().Member(old); !listed {
					return nil
				}
				return node.Remove(ctx, old, false)
			}),
			func() bool {
				moved = c.groupsWithVoters(fresh, unreachable, third)
				return len(moved) > 1 && moved[0] == 0 // the control group and at least one shard
			},
			down(old, third), up(unreachable),
			func() bool {
				return !slices.ContainsFunc(moved, func(id control.ShardID) bool { return !c.hasLeader(id) })
			},
			up(old, third),
		},
		o.leave(old))...)
}

// groupsWithVoters returns the groups that are not retiring and that have exactly these voters, as
// the map wants them. It asks the first named node, because the leader also reports a configuration
// that it has not replicated yet.
func (c *Cluster) groupsWithVoters(names ...string) (ids []control.ShardID) {
	p := c.process(names[0])
	slices.Sort(names)
	m := c.newestMap()
	for _, s := range m.Groups() {
		if p == nil || s.Retiring || !c.hasLeader(s.ID) {
			continue
		}
		for _, status := range append(p.node.Status(), p.node.ControlStatus()) {
			var voters []string
			for _, r := range status.Replicas {
				voters = append(voters, r.Node)
			}
			if slices.Sort(voters); status.ID == s.ID && slices.Equal(voters, names) && checkGroup(m, s, status) == nil {
				ids = append(ids, s.ID)
			}
		}
	}
	return ids
}

// hasLeader reports whether a running node is the active leader of the group.
func (c *Cluster) hasLeader(id control.ShardID) bool {
	p := c.process(c.Leader(id))
	if p == nil {
		return false
	}
	_, leading := p.node.Term(id)
	return leading
}

func TestRebuiltMachineJoinsAsNewIncarnation(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		c.checkIdentities()
		c.operator.rebuild("n2")
		c.finishChange()
	}, func(*runLog, verdict) {})
}

func TestReturningNodeFormsQuorumWithNewMember(t *testing.T) {
	inCluster(t, func(c *Cluster, _ *sink, _ *load) {
		c.operator.swapWhileDown("n3", "n1", "n2")
		c.finishChange()
	}, func(*runLog, verdict) {})
}

// finishChange lets the operator finish a change in a cluster without other faults.
func (c *Cluster) finishChange() {
	for end := time.Now().Add(time.Minute); c.operator.busy() && !c.log.failed(); time.Sleep(100 * time.Millisecond) {
		c.Reap()
		c.operator.advance()
		c.checkInvariants()
		if time.Now().After(end) {
			c.log.complain("the operator cannot %s: %v", c.operator.change, c.checkPlacement())
		}
	}
}
