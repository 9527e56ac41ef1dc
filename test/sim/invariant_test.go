package sim_test

import (
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/health"
	"quorumta/mail"
	"quorumta/queue/state"
)

// invariants is what checkInvariants remembers between calls.
type invariants struct {
	next       time.Time                     // of the checks that are too expensive for every call
	leaderless map[cluster.ShardID]time.Time // since when a group with a running majority has had no leader
	probes     map[cluster.ShardID]probe
	lone       map[*process]uint64 // outdated map version of a sole member at the previous call
}

const (
	// maxLeaderless is how long a running majority may take to get an active leader. It exceeds Raft's longest
	// backoff plus several elections at the longest heartbeat timeout.
	maxLeaderless = 40 * time.Second
	// probeTime is how long a replica with a forked log may follow a leader before it must have stopped.
	probeTime = 3 * time.Second
)

// checkInvariants records violations of the properties that must hold at every moment of every run. It also
// lets the keyAdmin work, which does so during every phase.
func (c *Cluster) checkInvariants() {
	c.keys.advance(c)
	c.checkIdentities()
	c.checkExclusiveLeaders()
	c.checkSoleMembers()
	c.decisions.checkKnown(c)
	if now := time.Now(); !now.Before(c.invariants.next) {
		c.invariants.next = now.Add(500 * time.Millisecond)
		c.checkMajoritiesServe()
		c.checkFollowersStore()
	}
}

// checkMajoritiesServe reports a group that stays without an active leader although a majority of its voters
// is running on a healthy network (PROTOCOL 48, 62). An active leader has applied every committed entry.
func (c *Cluster) checkMajoritiesServe() {
	before := c.invariants.leaderless
	c.invariants.leaderless = map[cluster.ShardID]time.Time{}
	faulty := func(name string) bool { return c.machines[name].disk.IsHung() || c.machines[name].disk.HasSpaceLimit() }
	if !c.net.Healthy() || slices.ContainsFunc(c.names, faulty) {
		return
	}
	for _, s := range c.newestMap().Groups() {
		if s.SealedVersion != 0 || c.hasLeader(s.ID) || !c.majorityRuns(s.ID) {
			continue
		}
		since, known := before[s.ID]
		if !known {
			since = time.Now()
		}
		if c.invariants.leaderless[s.ID] = since; time.Since(since) > maxLeaderless {
			c.log.complain("UNAVAILABLE: shard %d has had no active leader since %s, although a majority of its voters is running", s.ID, c.log.clock(since))
		}
	}
}

// majorityRuns reports whether intact replicas are running for a majority of the group's voters. During a
// membership change, that must hold for each configuration that a running node knows.
func (c *Cluster) majorityRuns(id cluster.ShardID) bool {
	running, views := map[string]bool{}, []health.ShardStatus{}
	for _, name := range c.names {
		if p := c.process(name); p != nil {
			if s := p.status(id); s.Stopped == "" && len(s.Replicas) > 0 {
				running[name+"/"+p.node.Incarnation()], views = true, append(views, s)
			}
		}
	}
	for _, s := range views {
		margin := 0
		for _, r := range s.Replicas {
			switch {
			case r.Voter && running[r.Node+"/"+r.Incarnation]:
				margin++
			case r.Voter:
				margin--
			}
		}
		if margin <= 0 {
			return false
		}
	}
	return len(views) > 0
}

// status returns the process's view of a group, which is empty if it does not know the group.
func (p *process) status(id cluster.ShardID) health.ShardStatus {
	if id == 0 {
		return p.node.ControlStatus()
	}
	for _, s := range p.node.Status() {
		if s.ID == id {
			return s
		}
	}
	return health.ShardStatus{}
}

// probe is a message that a shard's leader had at an applied index, and the replicas that followed it then.
type probe struct {
	at          time.Time
	id          mail.MessageID
	term, index uint64
	leader      *process
	followers   []*process
}

// checkFollowersStore reports a replica that follows its leader and claims to have applied an entry whose
// message it does not have (PROTOCOL 23).
func (c *Cluster) checkFollowersStore() {
	if slices.ContainsFunc(c.names, func(name string) bool { return c.machines[name].disk.IsHung() }) || !c.net.Healthy() {
		clear(c.invariants.probes) // a read could block, or a replica may not hear from its leader
		return
	}
	for _, s := range c.newestMap().Shards {
		x, pending := c.invariants.probes[s.ID]
		if pending && time.Since(x.at) < probeTime {
			continue
		}
		for _, p := range c.followers(s.ID, x.leader, x.term) {
			if !slices.Contains(x.followers, p) || p.status(s.ID).Applied < x.index {
				continue
			}
			if view, done, err := p.node.View(s.ID); err == nil {
				_, has := state.History(view, x.id)
				done()
				if !has && p.status(s.ID).Applied >= x.index { // unless its state was replaced meanwhile
					c.log.complain("NOT STORED: %s follows %s in shard %d and claims entry %d, but lacks its message %s",
						p.node.Name(), x.leader.node.Name(), s.ID, x.index, x.id)
				}
			}
		}
		delete(c.invariants.probes, s.ID)
		c.takeProbe(s.ID)
	}
}

// takeProbe records a probe for the shard, if it has an active leader with a queued message.
func (c *Cluster) takeProbe(shard cluster.ShardID) {
	x := probe{at: time.Now(), leader: c.process(c.Leader(shard))}
	if x.leader == nil {
		return
	}
	view, done, err := x.leader.node.View(shard)
	if err != nil {
		return
	}
	state.EachQueued(view, "", func(id mail.MessageID) bool { x.id = id; return true })
	done()
	s := x.leader.status(shard)
	x.term, x.index = s.Term, max(s.Applied, s.Commit)
	if x.followers = c.followers(shard, x.leader, x.term); x.id != "" && len(x.followers) > 0 {
		c.invariants.probes[shard] = x
	}
}

// followers returns the running full replicas that follow leader, provided that it is still active in term.
func (c *Cluster) followers(shard cluster.ShardID, leader *process, term uint64) (list []*process) {
	if leader == nil || leader != c.process(leader.node.Name()) {
		return nil
	}
	if now, leads := leader.node.Term(shard); !leads || now != term {
		return nil
	}
	for _, r := range leader.status(shard).Replicas {
		p := c.process(r.Node)
		if p == nil || p == leader || !r.Voter || c.machines[r.Node].witness {
			continue
		}
		if s := p.status(shard); s.Stopped == "" && s.Term == term {
			list = append(list, p)
		}
	}
	return list
}

// checkSoleMembers reports a node that accepts mail as the only member of a cluster, while a reachable node
// has a newer map (PROTOCOL 60). A sole member is the first to have every legitimate map, so one call's delay
// is enough to rule out a map that is just being stored.
func (c *Cluster) checkSoleMembers() {
	before := c.invariants.lone
	c.invariants.lone = map[*process]uint64{}
	newest := c.newestMap()
	for _, name := range c.names {
		p := c.process(name)
		if p == nil || !c.net.Healthy() || c.machines[name].disk.IsHung() {
			continue
		}
		if m := p.node.Map(); len(m.Members) == 1 && m.Version < newest.Version && p.leadsControl() && p.isReady() {
			c.invariants.lone[p] = m.Version
			if version, was := before[p]; was && version == m.Version {
				c.log.complain("SECOND CLUSTER: %s accepts mail alone with map %d, while members with map %d are reachable", name, m.Version, newest.Version)
			}
		}
	}
}

func (p *process) leadsControl() bool {
	_, leads := p.node.Term(0)
	return leads
}

// isReady reports whether the process is running and would pass its readiness check.
func (p *process) isReady() bool {
	return p != nil && !p.exited() && p.node.StartupWaitReason() == nil && p.node.Healthy() && p.queue.Ready() == nil
}

// exited reports whether the process's cluster node has stopped.
func (p *process) exited() bool {
	select {
	case <-p.components[len(p.components)-1].ended:
		return true
	default:
		return false
	}
}
