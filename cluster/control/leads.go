package control

import (
	"maps"
	"slices"
)

// Leads returns the preferred leader of each shard, spread as evenly as the replica placement allows. The
// result is deterministic.
func (m Map) Leads() map[ShardID]string {
	leads := map[ShardID]string{}
	count := map[string]int{}
	names := m.eligibleLeaders()
	for _, s := range m.Shards {
		if may := names[s.ID]; len(may) > 0 {
			// Break ties in round-robin order.
			turn := int(s.ID-1) % len(m.Members)
			slices.SortStableFunc(may, func(a, b string) int {
				if d := count[a] - count[b]; d != 0 {
					return d
				}
				return m.rotatedIndex(a, turn) - m.rotatedIndex(b, turn)
			})
			leads[s.ID] = may[0]
			count[may[0]]++
		}
	}
	for m.balanceOnce(leads, count, names) {
	}
	return leads
}

// eligibleLeaders returns the names of the members that may lead each shard.
func (m Map) eligibleLeaders() map[ShardID][]string {
	names := map[ShardID][]string{}
	defer m.excludeQuiet(names)
	for _, s := range m.Shards {
		for _, id := range s.Replicas {
			if x, ok := m.Member(NameOf(id)); ok && x.RaftID() == id && !x.Leaving && !x.Witness {
				names[s.ID] = append(names[s.ID], x.Name)
			}
		}
	}
	return names
}

// rotatedIndex returns the member's position in the member list when that is rotated to start at index turn.
func (m Map) rotatedIndex(name string, turn int) int {
	i := slices.IndexFunc(m.Members, func(x Member) bool { return x.Name == name })
	return (i - turn + len(m.Members)) % len(m.Members)
}

// balanceOnce shifts leadership along a chain of members, from the one that leads the most shards to one that
// leads at least two fewer. It reports whether it found such a chain.
func (m Map) balanceOnce(leads map[ShardID]string, count map[string]int, names map[ShardID][]string) bool {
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
				leads[reached[at].by] = at
			}
			count[from]--
			return true
		}
		for _, s := range m.Shards {
			if leads[s.ID] != at {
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
