package initcmd

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config/value"
	"quorumta/node/setup"
)

// placeInZones applies the --zone flags to nodes. ZONE applies to all nodes, and NAME=ZONE to one.
func placeInZones(nodes []setup.Node, zones []string) error {
	for _, z := range zones {
		name, zone, namesNode := strings.Cut(z, "=")
		if !namesNode {
			name = ""
			zone = z
		}
		if !value.IsZone(zone) {
			return cli.UsageError{Text: fmt.Sprintf("--zone %s: %q is not a valid zone name: %s", z, zone, value.ZoneNameHint)}
		}
		if namesNode && !slices.ContainsFunc(nodes, func(n setup.Node) bool { return n.Name == name }) {
			return cli.UsageError{Text: fmt.Sprintf("--zone %s: there is no node %s in this cluster", z, name)}
		}
		for i := range nodes {
			if !namesNode || nodes[i].Name == name {
				nodes[i].Zone = zone
			}
		}
	}
	return nil
}

// singleNodeZone returns the zone from --zone when only one node is being set up, or "" if the flag is absent.
func singleNodeZone(zones []string) (string, error) {
	node := []setup.Node{{}}
	if len(zones) > 1 {
		return "", cli.UsageError{Text: "--zone can be given only once when setting up a single node"}
	}
	err := placeInZones(node, zones)
	return node[0].Zone, err
}
