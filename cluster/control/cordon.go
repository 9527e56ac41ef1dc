package control

import (
	"fmt"
	"slices"
)

// Cordon returns the event that cordons or uncordons a member. It is idempotent.
func (m Map) Cordon(name string, cordoned bool) ([]Event, error) {
	x, exists := m.Member(name)
	switch {
	case !exists:
		return nil, fmt.Errorf("%s is not a member of the cluster", name)
	case x.Cordoned == cordoned:
		return nil, nil
	case !cordoned:
		return []Event{{Kind: Uncordoned, Name: name}}, nil
	}
	return []Event{{Kind: Cordoned, Name: name}}, nil
}

// excludeCordoned removes cordoned members from the eligible leaders of each shard that has another one.
func (m Map) excludeCordoned(names map[ShardID][]string) {
	for shard, eligible := range names {
		if others := slices.DeleteFunc(slices.Clone(eligible), m.Cordoned); len(others) > 0 {
			names[shard] = others
		}
	}
}
