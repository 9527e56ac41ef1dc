package config

import (
	"maps"
	"slices"
)

// LoadAny is like Load, for callers that do not need a specific node. If neither the caller nor the file names
// a node, it uses the member whose name sorts first.
func LoadAny(path, node string) (*File, error) {
	if node == "" {
		if f, _, _ := parse(Schema(), path); f != nil && f.Node == "" && len(f.Cluster.Members) > 0 {
			node = slices.Min(slices.Collect(maps.Keys(f.Cluster.Members)))
		}
	}
	return Load(path, node)
}
