package health

import (
	"maps"
	"slices"
	"strings"
)

// SettingDifference is a setting that must be the same on all members but differs.
type SettingDifference struct {
	// Setting is the configuration key.
	Setting string
	// Values lists the distinct values, most common first.
	Values []SettingValue
}

// SettingValue is one value of a setting, and the nodes that have it.
type SettingValue struct {
	Value string
	Nodes []string
}

// String formats the values and their nodes, as in "zones (n1, n2), majority (n3)".
func (d SettingDifference) String() string {
	var all []string
	for _, v := range d.Values {
		all = append(all, v.Value+" ("+strings.Join(v.Nodes, ", ")+")")
	}
	return strings.Join(all, ", ")
}

// SettingDifferences returns the settings that differ between live members, sorted by key.
func SettingDifferences(nodes []NodeStatus) (all []SettingDifference) {
	settings := map[string][]SettingValue{}
	for _, n := range nodes {
		for setting, value := range n.SharedSettings {
			if !n.Alive {
				continue
			}
			values := settings[setting]
			i := slices.IndexFunc(values, func(v SettingValue) bool { return v.Value == value })
			if i < 0 {
				i = len(values)
				values = append(values, SettingValue{Value: value})
			}
			values[i].Nodes = append(values[i].Nodes, n.Name)
			settings[setting] = values
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(settings)) {
		if values := settings[setting]; len(values) > 1 {
			slices.SortStableFunc(values, func(a, b SettingValue) int { return len(b.Nodes) - len(a.Nodes) })
			all = append(all, SettingDifference{Setting: setting, Values: values})
		}
	}
	return all
}
