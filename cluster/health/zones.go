package health

import (
	"slices"
	"strings"

	"quorumta/cluster/control"
)

// ZoneStatus describes a failure zone, and the effect that losing it would have now.
type ZoneStatus struct {
	Name string
	// Nodes names the members in the zone.
	Nodes []string
	// Stopped lists the shards that would lose their quorum, so that their mail would wait. Refusing lists
	// those that would keep delivering, but could not store new mail in two zones.
	Stopped, Refusing []control.ShardID
}

// ZoneStatuses returns the members' zones, sorted by name. acrossZones specifies that new mail must be stored in two
// zones. For each zone, it lists the shards that would lose their quorum or stop accepting mail if the zone failed.
func ZoneStatuses(members []control.Member, alive func(name string) bool, shards []control.Shard, acrossZones bool) (all []ZoneStatus) {
	for _, x := range members {
		if x.Zone == "" {
			continue
		}
		i, has := slices.BinarySearchFunc(all, x.Zone, func(z ZoneStatus, name string) int { return strings.Compare(z.Name, name) })
		if !has {
			all = slices.Insert(all, i, ZoneStatus{Name: x.Zone})
		}
		all[i].Nodes = append(all[i].Nodes, x.Name)
	}
	zones := map[string]string{}
	for _, x := range members {
		zones[x.Name] = x.Zone
	}
	for i := range all {
		z := &all[i]
		for _, s := range shards {
			remaining := 0
			otherZones := map[string]bool{}
			for _, id := range s.Replicas {
				name := control.NameOf(id)
				if zones[name] == z.Name || !alive(name) {
					continue
				}
				remaining++
				if zones[name] != "" {
					otherZones[zones[name]] = true
				}
			}
			switch {
			case 2*remaining <= len(s.Replicas):
				z.Stopped = append(z.Stopped, s.ID)
			case acrossZones && len(otherZones) < 2:
				z.Refusing = append(z.Refusing, s.ID)
			}
		}
	}
	return all
}
