package clustering

import (
	"fmt"
	"io"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/alert"
	"quorumta/internal/admin/api"
)

// printAlerts prints each active alert with its advice, under a heading for its severity. Scripts match the
// prefixes "ALARM:" and "look:".
func printAlerts(w io.Writer, alerts []api.Alert) {
	previous := ""
	for _, a := range alert.Merge(alerts) {
		heading, prefix := "Warnings:", "look"
		if a.Critical {
			heading, prefix = "Critical alerts:", "ALARM"
		}
		if heading != previous {
			fmt.Fprintf(w, "\n%s\n", heading)
			previous = heading
		}
		by := ""
		if a.Node != "" {
			by = " (" + a.Node + ")"
		}
		fmt.Fprintf(w, "%s: %s%s, since %s\n    %s\n", prefix, console.OneLine(a.Summary), by, a.Since.Format(time.RFC3339), a.Action)
	}
}
