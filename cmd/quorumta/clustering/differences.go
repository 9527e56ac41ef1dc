package clustering

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// printDifferences warns about settings that must be identical on all nodes but are not. If no configuration
// has ever been pushed, it also warns when the nodes run different configurations.
func printDifferences(w io.Writer, status *api.Status) {
	for _, d := range status.Differences {
		fmt.Fprintf(w, "\n%s MUST BE THE SAME on all nodes: %s\n    set the same value in every node's configuration and restart the nodes that you changed\n", d.Setting, d.Text)
	}
	if len(status.Configurations) > 0 {
		return // configWarnings compares each node with the latest pushed configuration
	}
	var digests []string
	by := map[string][]string{}
	for _, n := range status.Nodes {
		if n.Configuration == nil || n.Witness {
			continue
		}
		d := configLabel(n.LocalStatus)
		if by[d] == nil {
			digests = append(digests, d)
		}
		by[d] = append(by[d], n.Name)
	}
	if len(digests) < 2 {
		return
	}
	slices.SortStableFunc(digests, func(a, b string) int { return len(by[b]) - len(by[a]) })
	var all []string
	for _, d := range digests {
		all = append(all, d+" ("+strings.Join(by[d], ", ")+")")
	}
	fmt.Fprintf(w, "\nthe nodes are running different configurations: %s\n    compare them with quorumta cluster config diff FILE, then distribute one with quorumta cluster config push\n", strings.Join(all, ", "))
}
