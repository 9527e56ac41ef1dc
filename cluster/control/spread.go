package control

import (
	"cmp"
	"slices"
)

// zone returns the member's failure zone. A member without one counts as a zone of its own, so without zones
// all placements are equally good.
func (m Member) zone() string { return cmp.Or(m.Zone, "/"+m.Name) }

// ZoneOf returns the failure zone of the member with the Raft ID. A member without one gets a unique name.
func (m Map) ZoneOf(raftID string) string {
	x, ok := m.Member(NameOf(raftID))
	if !ok {
		x.Name = NameOf(raftID)
	}
	return x.zone()
}

// ZoneImbalance measures how unevenly replicas are spread over zones, as the sum of the squared replica counts per
// zone. For sets of equal size, lower is better, and if any set denies every zone a majority, the least
// crowded one does. There are no local minima, so exchanging one replica at a time reaches the optimum.
func (m Map) ZoneImbalance(raftIDs []string) (squares int) {
	zones := map[string]int{}
	for _, id := range raftIDs {
		zones[m.ZoneOf(id)]++
	}
	for _, n := range zones {
		squares += n * n
	}
	return squares
}

// excludeNonAccepting removes members that accept no mail from each shard's eligible leaders, if the cluster has
// zones and another leader remains. Mail can then go to a shard led where it arrives, and waits for one trip
// between zones instead of two.
func (m Map) excludeNonAccepting(names map[ShardID][]string) {
	if !slices.ContainsFunc(m.Members, func(x Member) bool { return x.Zone != "" }) {
		return
	}
	acceptsNoMail := func(name string) bool {
		x, _ := m.Member(name)
		return x.AcceptsNoMail
	}
	for shard, eligible := range names {
		if preferred := slices.DeleteFunc(slices.Clone(eligible), acceptsNoMail); len(preferred) > 0 {
			names[shard] = preferred
		}
	}
}

// chooseSpread returns the Raft IDs of n of the members, preferring the best spread across zones and then the
// fewest replicas.
func (p *plan) chooseSpread(members []Member, n int) (ids []string) {
	load := p.replicasPerMember()
	for len(ids) < n {
		remaining := slices.DeleteFunc(slices.Clone(members), func(x Member) bool { return slices.Contains(ids, x.RaftID()) })
		ids = append(ids, slices.MinFunc(remaining, func(a, b Member) int {
			return cmp.Or(p.m.ZoneImbalance(withID(ids, a.RaftID()))-p.m.ZoneImbalance(withID(ids, b.RaftID())), load[a.Name]-load[b.Name])
		}).RaftID())
	}
	return slices.Sorted(slices.Values(ids))
}

// rebalanceOne exchanges at most one replica, either to improve a group's spread across zones or, without
// worsening it, to move a replica to a member that has at least two fewer. Replicas of the control group are
// small and do not count as load.
func (p *plan) rebalanceOne() {
	load := p.replicasPerMember()
	_, alive := p.stayingMembers()
	best := struct {
		shard        ShardID
		replicas     []string
		spread, gain int
	}{}
	for _, s := range p.m.Groups() {
		if s.SealedVersion != 0 {
			continue
		}
		for _, id := range s.Replicas {
			for _, x := range alive {
				if slices.Contains(s.Replicas, x.RaftID()) || !p.mayReplace(s, id, x) {
					continue
				}
				exchanged := withID(withoutID(s.Replicas, id), x.RaftID())
				spread := p.m.ZoneImbalance(s.Replicas) - p.m.ZoneImbalance(exchanged)
				gain := load[NameOf(id)] - load[x.Name]
				if spread < 0 || (spread == 0 && (gain < 2 || s.ID == 0)) {
					continue
				}
				if best.replicas == nil || cmp.Or(spread-best.spread, gain-best.gain) > 0 {
					best.shard = s.ID
					best.replicas = exchanged
					best.spread = spread
					best.gain = gain
				}
			}
		}
	}
	if best.replicas != nil {
		p.emit(Event{Kind: Assigned, Shard: best.shard, Replicas: best.replicas})
	}
}
