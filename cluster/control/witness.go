package control

import "slices"

// Witness reports whether the named member is a witness, which votes and stores recent log entries but holds
// no queue. In the control group it is an ordinary replica (PROTOCOL 48).
func (m Map) Witness(name string) bool {
	x, ok := m.Member(name)
	return ok && x.Witness
}

// Restricted reports whether the named member is a witness in a cluster with encryption. It then has no admin
// role, can make only the RPCs that voting needs, and never acts as the control group's leader (PROTOCOL 68).
func (m Map) Restricted(name string) bool { return m.Encrypted() && m.Witness(name) }

// maxControlWitnesses returns how many replicas of the control group may be witnesses. Restricted ones must not be
// able to form a quorum by themselves, because it would have no leader.
func (p *plan) maxControlWitnesses() int {
	switch all, _ := p.stayingMembers(); {
	case !p.m.Encrypted():
		return len(all)
	case len(fullMembers(all)) > controlReplicas/2:
		return controlReplicas / 2
	}
	return 1
}

// witnessesAmong returns those of the Raft IDs that belong to staying witnesses.
func (p *plan) witnessesAmong(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !p.isStaying(id) || !p.m.Witness(NameOf(id)) })
}

// kind describes for error messages whether the member is a witness.
func (m Member) kind() string {
	if m.Witness {
		return "a witness"
	}
	return "a full node"
}

// fullMembers returns the members that are not witnesses.
func fullMembers(members []Member) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(x Member) bool { return x.Witness })
}

// maxReplicas returns how many replicas a group has if there are enough members.
func (p *plan) maxReplicas(shard ShardID) int {
	if shard == 0 {
		return controlReplicas
	}
	return p.m.Replication
}

// wantsWitness reports whether a shard should have a witness as its last replica. That requires a staying
// witness and one of two conditions: the number of full members is even and below the replication factor, so
// that losing half of them would lose the quorum; or one zone would have a majority of the replicas without a
// witness, and none would with one.
func (p *plan) wantsWitness(shard ShardID) bool {
	all, _ := p.stayingMembers()
	full := fullMembers(all)
	if shard == 0 || len(full) < 2 || len(full) == len(all) {
		return false
	}
	if len(full)%2 == 0 && len(full) < p.maxReplicas(shard) {
		return true
	}
	n := replicaCount(p.maxReplicas(shard), len(full), 0)
	return n > 1 && p.oneZoneHasMajority(p.chooseSpread(full, n)) && slices.ContainsFunc(all, func(x Member) bool {
		return x.Witness && !p.oneZoneHasMajority(withID(p.chooseSpread(full, n-1), x.RaftID()))
	})
}

// oneZoneHasMajority reports whether a majority of the replicas are in the same zone.
func (p *plan) oneZoneHasMajority(ids []string) bool {
	return slices.ContainsFunc(ids, func(id string) bool {
		same := 0
		for _, other := range ids {
			if p.m.ZoneOf(other) == p.m.ZoneOf(id) {
				same++
			}
		}
		return 2*same > len(ids)
	})
}

// countEligibleMembers returns how many members could hold a replica of the group.
func (p *plan) countEligibleMembers(shard ShardID) int {
	all, _ := p.stayingMembers()
	switch {
	case shard == 0:
		return min(len(all), len(fullMembers(all))+p.maxControlWitnesses())
	case p.wantsWitness(shard):
		return len(fullMembers(all)) + 1
	}
	return len(fullMembers(all))
}

// isSurplusWitness reports whether the replica is a witness in a group that needs none or already has enough.
func (p *plan) isSurplusWitness(shard ShardID, voters []string, id string) bool {
	if !p.m.Witness(NameOf(id)) {
		return false
	}
	if shard == 0 { // the control group
		return slices.Index(p.witnessesAmong(voters), id) >= p.maxControlWitnesses()
	}
	firstWitness := slices.IndexFunc(voters, func(v string) bool { return p.isStaying(v) && p.m.Witness(NameOf(v)) })
	return !p.wantsWitness(shard) || (firstWitness >= 0 && voters[firstWitness] != id)
}

// candidates returns the live members that could join the staying replicas. For a shard these are the
// witnesses if it needs one and has all its other replicas, and otherwise the full members.
func (p *plan) candidates(shard ShardID, staying []string) []Member {
	_, alive := p.stayingMembers()
	if shard == 0 { // the control group
		if has := len(p.witnessesAmong(staying)); p.m.Encrypted() && has >= min(p.maxControlWitnesses(), len(staying)-has) {
			return fullMembers(alive)
		}
		return alive
	}
	has := slices.ContainsFunc(staying, func(id string) bool { return p.m.Witness(NameOf(id)) })
	witness := !has && p.wantsWitness(shard) && len(staying) >= replicaCount(p.maxReplicas(shard), p.countEligibleMembers(shard), 0)-1
	return slices.DeleteFunc(alive, func(x Member) bool { return x.Witness != witness })
}

// mayReplace reports whether member x may replace the replica id. A member may replace one of its own kind,
// and a witness may replace a full member if the shard needs a witness and has none.
func (p *plan) mayReplace(s Shard, id string, x Member) bool {
	if x.Witness == p.m.Witness(NameOf(id)) {
		return true
	}
	if s.ID == 0 { // the control group limits its witnesses only if the cluster is encrypted
		return !x.Witness || !p.m.Encrypted() || len(p.witnessesAmong(s.Replicas)) < min(p.maxControlWitnesses(), (len(s.Replicas)-1)/2)
	}
	hasWitness := slices.ContainsFunc(s.Replicas, func(id string) bool { return p.m.Witness(NameOf(id)) })
	return x.Witness && !hasWitness && p.wantsWitness(s.ID)
}

// chooseInitialReplicas returns n Raft IDs for a new shard: live full members, plus a witness if it needs one.
// It returns fewer if too few members are alive.
func (p *plan) chooseInitialReplicas(alive []Member, n int) []string {
	fullCount := n
	if p.wantsWitness(p.m.NextShardID) {
		fullCount--
	}
	ids := p.chooseSpread(alive, min(fullCount, len(alive)))
	if len(ids) == fullCount && fullCount < n {
		if witness := p.chooseNewReplica(p.m.NextShardID, ids, ids, ""); witness != "" {
			ids = withID(ids, witness)
		}
	}
	return ids
}
