package control

import (
	"cmp"
	"slices"
)

// ObservedState is the cluster state observed by the control group's leader.
type ObservedState struct {
	// Alive reports whether the member responds and has the incarnation in the map.
	Alive func(name string) bool
	// AcceptsMail reports whether the member responds and may still accept mail.
	AcceptsMail func(name string) bool
	// Groups holds the reports of the groups' leaders, including the control group's.
	Groups map[ShardID]Report
}

// Report is a group's status according to its leader.
type Report struct {
	// Voters and Nonvoters are the Raft IDs of the voters and non-voters. Settled is set if no configuration
	// change is pending.
	Voters, Nonvoters []string
	Settled           bool
	// Empty is set if the shard is retiring and holds no data. MapVersion is the leader's map version at the time of
	// the report.
	Empty      bool
	MapVersion uint64
	// SealedVersion is the map version that sealed the shard. It is set once the leader has found the shard empty
	// after all proposals from before the seal had finished.
	SealedVersion uint64
}

// NextEvents returns the events that move the map toward its desired state. They drop members that have finished
// leaving, open, retire and close shards, and move at most one replica per group.
func NextEvents(m Map, observed ObservedState) []Event {
	p := &plan{m: m.clone(), ObservedState: observed}
	p.chooseInitialVersion()
	p.dropMembers()
	p.adjustShardCount()
	p.closeShards()
	p.placeReplicas()
	return p.events
}

// plan accumulates events and applies them to a copy of the map.
type plan struct {
	ObservedState
	m      Map
	events []Event
}

// emit applies an event to the plan's map and records it. An invalid event is discarded.
func (p *plan) emit(e Event) {
	if p.m.applyEvent(e, p.m.Version+1) == nil {
		p.events = append(p.events, e)
	}
}

// chooseInitialVersion sets a new cluster's format version once all initial members have reported theirs.
func (p *plan) chooseInitialVersion() {
	if minimum := lowestFormatVersion(p.m.Members); p.m.FormatVersion == 0 && minimum > 0 {
		p.emit(Event{Kind: Upgraded, Count: minimum})
	}
}

// dropMembers drops leaving members that have no replicas left and have stopped accepting mail.
func (p *plan) dropMembers() {
	for _, x := range slices.Clone(p.m.Members) {
		if x.Leaving && !p.mayHoldReplica(x.Name) && !p.AcceptsMail(x.Name) {
			p.emit(Event{Kind: Left, Name: x.Name})
		}
	}
}

// mayHoldReplica reports whether any incarnation of the member is, or may be, a replica of any group.
func (p *plan) mayHoldReplica(name string) bool {
	belongsToMember := func(id string) bool { return NameOf(id) == name }
	for _, s := range p.m.Groups() {
		r, known := p.Groups[s.ID]
		if !known || !r.Settled || slices.ContainsFunc(s.Replicas, belongsToMember) ||
			slices.ContainsFunc(r.Voters, belongsToMember) || slices.ContainsFunc(r.Nonvoters, belongsToMember) {
			return true
		}
	}
	return false
}

// stayingMembers returns the members that are not leaving, and those of them that are alive.
func (p *plan) stayingMembers() (all, alive []Member) {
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
func (p *plan) adjustShardCount() {
	all, alive := p.stayingMembers()
	all = fullMembers(all)
	alive = fullMembers(alive)
	maximum := p.m.WantShards
	minimum := p.m.WantShards
	if p.m.WantShards == 0 {
		maximum = max(len(all), 1)
		minimum = max(len(alive), 1)
	}
	activeShards := 0
	for _, s := range p.m.Shards {
		if !s.Retiring {
			activeShards++
		}
	}
	for i := len(p.m.Shards) - 1; i >= 0 && activeShards > maximum; i-- {
		if s := p.m.Shards[i]; !s.Retiring {
			p.emit(Event{Kind: Retired, Shard: s.ID})
			activeShards--
		}
	}
	for i := 0; i < len(p.m.Shards) && activeShards < minimum; i++ {
		if s := p.m.Shards[i]; s.Retiring {
			p.emit(Event{Kind: Revived, Shard: s.ID})
			activeShards++
		}
	}
	n := replicaCount(p.m.Replication, p.countEligibleMembers(p.m.NextShardID), 0)
	for ; activeShards < minimum && p.m.NextShardID <= LastShard; activeShards++ {
		ids := p.chooseInitialReplicas(alive, n)
		if len(ids) < n {
			return
		}
		p.emit(Event{Kind: ShardOpened, Shard: p.m.NextShardID, Replicas: ids})
	}
}

// replicasPerMember returns how many shard replicas each member has, by name.
func (p *plan) replicasPerMember() map[string]int {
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
		lostReplica := p.hasLostReplica(s, r)
		switch {
		case lostReplica && s.SealedVersion != 0:
			p.emit(Event{Kind: Unsealed, Shard: s.ID})
		case lostReplica: // stays unsealed until the replica is replaced
		case s.SealedVersion == 0 && r.Empty:
			p.emit(Event{Kind: Sealed, Shard: s.ID})
		case s.SealedVersion == 0 || r.MapVersion < s.SealedVersion: // wait until the shard is empty and its replicas know of the seal
		case !r.Empty:
			p.emit(Event{Kind: Unsealed, Shard: s.ID})
		case r.Settled && r.SealedVersion == s.SealedVersion:
			p.emit(Event{Kind: ShardClosed, Shard: s.ID})
		}
	}
}

// hasLostReplica reports whether one of the shard's replicas is gone for good: it has been replaced or
// removed, or is leaving and down.
func (p *plan) hasLostReplica(s Shard, r Report) bool {
	return slices.ContainsFunc(slices.Concat(s.Replicas, r.Voters, r.Nonvoters), func(id string) bool {
		return !p.isStaying(id) && p.liveness(id) == 0
	})
}

// placeReplicas moves each group one step toward its desired replicas. Only when all groups are stable does it
// rebalance, one replica per call.
func (p *plan) placeReplicas() {
	stable := true
	for _, s := range p.m.Groups() {
		if s.SealedVersion != 0 {
			continue
		}
		r, known := p.Groups[s.ID]
		if !known || !r.Settled || p.awaitsNewVoter(s, r) {
			stable = false
			continue
		}
		to := p.nextReplicas(s, r)
		if sameSet(to, s.Replicas) {
			stable = stable && sameSet(to, r.Voters) && len(r.Nonvoters) == 0
			continue
		}
		stable = false
		p.emit(Event{Kind: Assigned, Shard: s.ID, Replicas: to})
	}
	if stable {
		p.rebalanceOne()
	}
}

// awaitsNewVoter reports whether the group has an assigned replica that is alive and staying, but not a voter
// yet.
func (p *plan) awaitsNewVoter(s Shard, r Report) bool {
	return slices.ContainsFunc(s.Replicas, func(id string) bool {
		return !slices.Contains(r.Voters, id) && p.isStaying(id) && p.Alive(NameOf(id))
	})
}

// isStaying reports whether the Raft ID belongs to a current member that is not leaving.
func (p *plan) isStaying(id string) bool {
	x, ok := p.m.Member(NameOf(id))
	return ok && x.RaftID() == id && !x.Leaving
}

// nextReplicas returns the replica set that a group should have next: its current voters with at most one
// added, removed or exchanged.
func (p *plan) nextReplicas(s Shard, r Report) []string {
	maximum := p.maxReplicas(s.ID)
	// Remove dead voters first, because they weaken the quorum.
	var leaving, staying []string
	for _, id := range r.Voters {
		if !p.isStaying(id) || p.isSurplusWitness(s.ID, r.Voters, id) {
			leaving = append(leaving, id)
		} else {
			staying = append(staying, id)
		}
	}
	slices.SortStableFunc(leaving, func(a, b string) int { return p.liveness(a) - p.liveness(b) })
	targetCount := replicaCount(maximum, p.countEligibleMembers(s.ID), len(staying))
	switch {
	case len(r.Voters) > targetCount && p.removalInProgress(s, r, leaving):
		return s.Replicas
	case len(leaving) > 0 && len(r.Voters) > targetCount:
		return withoutID(r.Voters, leaving[0])
	case len(leaving) > 0:
		if to := p.chooseNewReplica(s.ID, r.Voters, staying, NameOf(leaving[0])); to != "" {
			return withID(withoutID(r.Voters, leaving[0]), to)
		}
	case len(r.Voters) < targetCount:
		if to := p.chooseNewReplica(s.ID, r.Voters, staying, ""); to != "" {
			return withID(r.Voters, to)
		}
	case len(r.Voters) > targetCount:
		load := p.replicasPerMember()
		// Remove a dead voter, or else the one whose removal leaves the best spread across zones, or else the most
		// loaded.
		return withoutID(r.Voters, slices.MaxFunc(r.Voters, func(a, b string) int {
			return cmp.Or(p.liveness(b)-p.liveness(a), p.m.ZoneImbalance(withoutID(r.Voters, b))-p.m.ZoneImbalance(withoutID(r.Voters, a)),
				load[NameOf(a)]-load[NameOf(b)])
		}))
	}
	return r.Voters
}

// removalInProgress reports whether the map already removes a suitable voter from the group. Removing a live
// voter is unsuitable while a dead one remains.
func (p *plan) removalInProgress(s Shard, r Report, leaving []string) bool {
	for _, id := range r.Voters {
		if sameSet(s.Replicas, withoutID(r.Voters, id)) {
			return (len(leaving) == 0 || slices.Contains(leaving, id)) &&
				(p.liveness(id) == 0 || !slices.ContainsFunc(r.Voters, func(v string) bool { return p.liveness(v) == 0 }))
		}
	}
	return false
}

// liveness returns 1 if the Raft ID belongs to a live member and 0 otherwise, for use as a sort key.
func (p *plan) liveness(id string) int {
	if p.m.IsCurrentIncarnation(id) && p.Alive(NameOf(id)) {
		return 1
	}
	return 0
}

// chooseNewReplica returns the Raft ID of the live member that should join the staying replicas, or "". It
// prefers the member with the given name, then the best spread across zones, then the fewest replicas.
func (p *plan) chooseNewReplica(shard ShardID, voters, staying []string, name string) string {
	load := p.replicasPerMember()
	best := ""
	for _, x := range p.candidates(shard, staying) {
		id := x.RaftID()
		if slices.Contains(voters, id) {
			continue
		}
		if x.Name == name {
			return id
		}
		if best == "" || cmp.Or(p.m.ZoneImbalance(withID(staying, id))-p.m.ZoneImbalance(withID(staying, best)), load[x.Name]-load[NameOf(best)]) < 0 {
			best = id
		}
	}
	return best
}

// sameSet reports whether a and b contain the same Raft IDs.
func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// withID returns a sorted copy of ids with id added.
func withID(ids []string, id string) []string {
	return slices.Sorted(slices.Values(append(slices.Clone(ids), id)))
}

// withoutID returns a sorted copy of ids with id removed.
func withoutID(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(ids)), func(x string) bool { return x == id })
}
