package control

import (
	"cmp"
	"slices"
)

// Facts is the cluster state observed by the control group's leader.
type Facts struct {
	// Alive reports whether the member responds and has the incarnation in the map.
	Alive func(name string) bool
	// Serves reports whether the member responds and may still accept mail.
	Serves func(name string) bool
	// Groups holds the reports of the groups' leaders, including the control group's.
	Groups map[ShardID]Report
}

// Report is a group's status according to its leader.
type Report struct {
	// Voters and Others are the Raft IDs of the voters and non-voters. Settled is set if no configuration
	// change is pending.
	Voters, Others []string
	Settled        bool
	// Empty is set if the shard is retiring and holds no data. Seen is the leader's map version at the time of
	// the report.
	Empty bool
	Seen  uint64
	// Ended is the map version that sealed the shard. It is set once the leader has found the shard empty
	// after all proposals from before the seal had finished.
	Ended uint64
}

// Next returns the events that move the map toward its desired state. They drop members that have finished
// leaving, open, retire and close shards, and move at most one replica per group.
func Next(m Map, f Facts) []Event {
	p := &plan{m: m.clone(), Facts: f}
	p.settleLevel()
	p.dropMembers()
	p.countShards()
	p.closeShards()
	p.place()
	return p.events
}

// plan accumulates events and applies them to a copy of the map.
type plan struct {
	Facts
	m      Map
	events []Event
}

// emit applies an event to the plan's map and records it. An invalid event is discarded.
func (p *plan) do(e Event) {
	if p.m.fold(e, p.m.Version+1) == nil {
		p.events = append(p.events, e)
	}
}

// chooseInitialLevel sets a new cluster's format version once all initial members have reported theirs.
func (p *plan) settleLevel() {
	if least := leastLevel(p.m.Members); p.m.Level == 0 && least > 0 {
		p.do(Event{Kind: Upgraded, Count: least})
	}
}

// dropMembers drops leaving members that have no replicas left and have stopped accepting mail.
func (p *plan) dropMembers() {
	for _, x := range slices.Clone(p.m.Members) {
		if x.Leaving && !p.holds(x.Name) && !p.Serves(x.Name) {
			p.do(Event{Kind: Left, Name: x.Name})
		}
	}
}

// mayHoldReplica reports whether any incarnation of the member is, or may be, a replica of any group.
func (p *plan) holds(name string) bool {
	named := func(id string) bool { return NameOf(id) == name }
	for _, s := range p.m.Groups() {
		r, known := p.Groups[s.ID]
		if !known || !r.Settled || slices.ContainsFunc(s.Replicas, named) ||
			slices.ContainsFunc(r.Voters, named) || slices.ContainsFunc(r.Others, named) {
			return true
		}
	}
	return false
}

// stayingMembers returns the members that are not leaving, and those of them that are alive.
func (p *plan) staying() (all, alive []Member) {
	for _, x := range p.m.Members {
		if x.Leaving {
			continue
		}
		all = append(all, x)
		if p.Alive(x.Name) {
			alive = append(alive, x)
		}
	}
	return all, alive
}

// adjustShardCount retires, revives or opens shards until the desired number accept mail. By default that
// follows the membership: it grows with live members, and shrinks when members leave.
func (p *plan) countShards() {
	all, alive := p.staying()
	all, alive = holders(all), holders(alive)
	most, least := p.m.WantShards, p.m.WantShards
	if p.m.WantShards == 0 {
		most, least = max(len(all), 1), max(len(alive), 1)
	}
	taking := 0
	for _, s := range p.m.Shards {
		if !s.Retiring {
			taking++
		}
	}
	for i := len(p.m.Shards) - 1; i >= 0 && taking > most; i-- {
		if s := p.m.Shards[i]; !s.Retiring {
			p.do(Event{Kind: Retired, Shard: s.ID})
			taking--
		}
	}
	for i := 0; i < len(p.m.Shards) && taking < least; i++ {
		if s := p.m.Shards[i]; s.Retiring {
			p.do(Event{Kind: Revived, Shard: s.ID})
			taking++
		}
	}
	n := factor(p.m.Replication, p.room(p.m.Next), 0)
	for ; taking < least && p.m.Next <= LastShard; taking++ {
		ids := p.founders(alive, n)
		if len(ids) < n {
			return
		}
		p.do(Event{Kind: Opened, Shard: p.m.Next, Replicas: ids})
	}
}

// replicasPerMember returns how many shard replicas each member has, by name.
func (p *plan) load() map[string]int {
	load := map[string]int{}
	for _, s := range p.m.Shards {
		for _, id := range s.Replicas {
			load[NameOf(id)]++
		}
	}
	return load
}

// closeShards deletes retiring shards that are empty. A shard is sealed first. Once every replica knows of the
// seal, no earlier proposal is in flight, and the leader still finds the shard empty, nothing can be added.
// Replicas do not move while a shard is sealed, so it is unsealed to replace one that will never confirm the
// seal.
func (p *plan) closeShards() {
	for _, s := range slices.Clone(p.m.Shards) {
		r, known := p.Groups[s.ID]
		if !s.Retiring || !known {
			continue
		}
		lacking := p.lacking(s, r)
		switch {
		case lacking && s.Sealed != 0:
			p.do(Event{Kind: Unsealed, Shard: s.ID})
		case lacking:
		case s.Sealed == 0 && r.Empty:
			p.do(Event{Kind: Sealed, Shard: s.ID})
		case s.Sealed == 0 || r.Seen < s.Sealed:
		case !r.Empty:
			p.do(Event{Kind: Unsealed, Shard: s.ID})
		case r.Settled && r.Ended == s.Sealed:
			p.do(Event{Kind: Closed, Shard: s.ID})
		}
	}
}

// hasLostReplica reports whether one of the shard's replicas is gone for good: it has been replaced or
// removed, or is leaving and down.
func (p *plan) lacking(s Shard, r Report) bool {
	return slices.ContainsFunc(slices.Concat(s.Replicas, r.Voters, r.Others), func(id string) bool {
		return !p.stays(id) && p.lives(id) == 0
	})
}

// placeReplicas moves each group one step toward its desired replicas. Only when all groups are stable does it
// rebalance, one replica per call.
func (p *plan) place() {
	resting := true
	for _, s := range p.m.Groups() {
		if s.Sealed != 0 {
			continue
		}
		r, known := p.Groups[s.ID]
		if !known || !r.Settled || p.awaits(s, r) {
			resting = false
			continue
		}
		to := p.step(s, r)
		if same(to, s.Replicas) {
			resting = resting && same(to, r.Voters) && len(r.Others) == 0
			continue
		}
		resting = false
		p.do(Event{Kind: Assigned, Shard: s.ID, Replicas: to})
	}
	if resting {
		p.even()
	}
}

// awaitsNewVoter reports whether the group has an assigned replica that is alive and staying, but not a voter
// yet.
func (p *plan) awaits(s Shard, r Report) bool {
	return slices.ContainsFunc(s.Replicas, func(id string) bool {
		return !slices.Contains(r.Voters, id) && p.stays(id) && p.Alive(NameOf(id))
	})
}

// isStaying reports whether the Raft ID belongs to a current member that is not leaving.
func (p *plan) stays(id string) bool {
	x, ok := p.m.Member(NameOf(id))
	return ok && x.RaftID() == id && !x.Leaving
}

// nextReplicas returns the replica set that a group should have next: its current voters with at most one
// added, removed or exchanged.
func (p *plan) step(s Shard, r Report) []string {
	most := p.most(s.ID)
	// Remove dead voters first, because they weaken the quorum.
	var going, staying []string
	for _, id := range r.Voters {
		if !p.stays(id) || p.odd(s.ID, r.Voters, id) {
			going = append(going, id)
		} else {
			staying = append(staying, id)
		}
	}
	slices.SortStableFunc(going, func(a, b string) int { return p.lives(a) - p.lives(b) })
	n := factor(most, p.room(s.ID), len(staying))
	switch {
	case len(r.Voters) > n && p.onItsWay(s, r, going):
		return s.Replicas
	case len(going) > 0 && len(r.Voters) > n:
		return without(r.Voters, going[0])
	case len(going) > 0:
		if to := p.newcomer(s.ID, r.Voters, staying, NameOf(going[0])); to != "" {
			return with(without(r.Voters, going[0]), to)
		}
	case len(r.Voters) < n:
		if to := p.newcomer(s.ID, r.Voters, staying, ""); to != "" {
			return with(r.Voters, to)
		}
	case len(r.Voters) > n:
		load := p.load()
		return without(r.Voters, slices.MaxFunc(r.Voters, func(a, b string) int {
			return cmp.Or(p.lives(b)-p.lives(a), p.m.Crowded(without(r.Voters, b))-p.m.Crowded(without(r.Voters, a)), load[NameOf(a)]-load[NameOf(b)])
		}))
	}
	return r.Voters
}

// removalInProgress reports whether the map already removes a suitable voter from the group. Removing a live
// voter is unsuitable while a dead one remains.
func (p *plan) onItsWay(s Shard, r Report, going []string) bool {
	for _, id := range r.Voters {
		if same(s.Replicas, without(r.Voters, id)) {
			return (len(going) == 0 || slices.Contains(going, id)) &&
				(p.lives(id) == 0 || !slices.ContainsFunc(r.Voters, func(v string) bool { return p.lives(v) == 0 }))
		}
	}
	return false
}

// liveness returns 1 if the Raft ID belongs to a live member and 0 otherwise, for use as a sort key.
func (p *plan) lives(id string) int {
	if p.m.Current(id) && p.Alive(NameOf(id)) {
		return 1
	}
	return 0
}

// chooseNewReplica returns the Raft ID of the live member that should join the staying replicas, or "". It
// prefers the member with the given name, then the best spread across zones, then the fewest replicas.
func (p *plan) newcomer(shard ShardID, voters, staying []string, name string) string {
	load := p.load()
	best := ""
	for _, x := range p.candidates(shard, staying) {
		id := x.RaftID()
		if slices.Contains(voters, id) {
			continue
		}
		if x.Name == name {
			return id
		}
		if best == "" || cmp.Or(p.m.Crowded(with(staying, id))-p.m.Crowded(with(staying, best)), load[x.Name]-load[NameOf(best)]) < 0 {
			best = id
		}
	}
	return best
}

// sameSet reports whether a and b contain the same Raft IDs.
func same(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// withID returns a sorted copy of ids with id added.
func with(ids []string, id string) []string {
	return slices.Sorted(slices.Values(append(slices.Clone(ids), id)))
}

// withoutID returns a sorted copy of ids with id removed.
func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(ids)), func(x string) bool { return x == id })
}
