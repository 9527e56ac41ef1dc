package founding

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config/value"
	"quorumta/node/founding/setup"
)

// placeInZones puts the nodes where --zone says: ZONE is for all of them, NAME=ZONE for one.
func placeInZones(nodes []setup.Node, zones []string) error {
	for _, z := range zones {
		name, zone, one := strings.Cut(z, "=")
		if !one {
			name, zone = "", z
		}
		if !value.IsZone(zone) {
			return console.UsageError{Text: fmt.Sprintf("--zone %s: %q is not a valid zone name: %s", z, zone, value.ZoneForm)}
		}
		if one && !slices.ContainsFunc(nodes, func(n setup.Node) bool { return n.Name == name }) {
			return console.UsageError{Text: fmt.Sprintf("--zone %s: there is no node %s in this cluster", z, name)}
		}
		for i := range nodes {
			if !one || nodes[i].Name == name {
				nodes[i].Zone = zone
			}
		}
	}
	return nil
}

// onlyZone is the zone of a node that is written alone; "" where --zone is not said.
func onlyZone(zones []string) (string, error) {
	node := []setup.Node{{}}
	if len(zones) > 1 {
		return "", console.UsageError{Text: "--zone can be given only once when setting up a single node"}
	}
	err := placeInZones(node, zones)
	return node[0].Zone, err
}
