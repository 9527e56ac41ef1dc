package clustercmd

import (
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
)

// printZones prints the effect of losing each zone, and lists the shards that accept no mail because they lack
// an up-to-date replica in a second zone.
func printZones(w io.Writer, status *api.Status) {
	if len(status.Zones) > 0 {
		fmt.Fprintln(w)
	}
	for _, z := range status.Zones {
		fmt.Fprintf(w, "if zone %s (%s) fails: %s\n", z.Name, strings.Join(z.Nodes, ", "), z.LossImpact(len(status.Shards)))
	}
	var singleZone []string
	for _, sh := range status.Shards {
		if sh.OneZone {
			singleZone = append(singleZone, fmt.Sprint(sh.ID))
		}
	}
	if len(singleZone) > 0 {
		fmt.Fprintf(w, "\nshards %s are not accepting new mail: cluster.acknowledge is set to zones, but no replica in a second zone is up to date\n", strings.Join(singleZone, " "))
	}
}
