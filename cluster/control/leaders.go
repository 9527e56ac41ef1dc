package control

import (
	"maps"
	"slices"
)

// PreferredLeaders returns the preferred leader of each shard, spread as evenly as the replica placement allows. The
// result is deterministic.
func (m Map) PreferredLeaders() map[ShardID]string {
	leaders := map[ShardID]string{}
	count := map[string]int{}
	names := m.eligibleLeaders()
	for _, s := range m.Shards {
		if eligible := names[s.ID]; len(eligible) > 0 {
			// Break ties in round-robin order.
			rotation := int(s.ID-1) % len(m.Members)
			slices.SortStableFunc(eligible, func(a, b string) int {
				if d := count[a] - count[b]; d != 0 {
					return d
				}
				return m.rotatedIndex(a, rotation) - m.rotatedIndex(b, rotation)
			})
			leaders[s.ID] = eligible[0]
			count[eligible[0]]++
		}
	}
	for m.balanceOnce(leaders, count, names) {
	}
	return leaders
}

// eligibleLeaders returns the names of the members that may lead each shard.
func (m Map) eligibleLeaders() map[ShardID][]string {
	names := map[ShardID][]string{}
	for _, s := range m.Shards {
		for _, id := range s.Replicas {
			if x, ok := m.Member(NameOf(id)); ok && x.RaftID() == id && !x.Leaving && !x.Witness {
				names[s.ID] = append(names[s.ID], x.Name)
			}
		}
	}
	m.excludeCordoned(names)
	m.excludeNonAccepting(names)
	return names
}

// rotatedIndex returns the member's position in the member list when that is rotated to start at index rotation.
func (m Map) rotatedIndex(name string, rotation int) int {
	i := slices.IndexFunc(m.Members, func(x Member) bool { return x.Name == name })
	return (i - rotation + len(m.Members)) % len(m.Members)
}

// balanceOnce shifts leadership along a chain of members, from the one that leads the most shards to one that
// leads at least two fewer. It reports whether it found such a chain.
func (m Map) balanceOnce(leaders map[ShardID]string, count map[string]int, names map[ShardID][]string) bool {
	if len(count) == 0 {
		return false
	}
	from := slices.MaxFunc(slices.Sorted(maps.Keys(count)), func(a, b string) int { return count[a] - count[b] })
	type arrival struct {
		by   ShardID // the shard that would move
		from string
	}
	reached := map[string]arrival{from: {}}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if count[at] <= count[from]-2 {
			count[at]++
			for ; at != from; at = reached[at].from {
				leaders[reached[at].by] = at
			}
			count[from]--
			return true
		}
		for _, s := range m.Shards {
			if leaders[s.ID] != at {
				continue
			}
			for _, name := range names[s.ID] {
				if _, seen := reached[name]; !seen {
					reached[name] = arrival{s.ID, at}
					queue = append(queue, name)
				}
			}
		}
	}
	return false
}
