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
func printAlerts(w io.Writer, alarms []api.Alarm) {
	previous := ""
	for _, a := range alert.Merge(alarms) {
		heading, prefix := "Warnings:", "look"
		if a.Urgent {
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
		fmt.Fprintf(w, "%s: %s%s, since %s\n    %s\n", prefix, console.OneLine(a.What), by, a.Since.Format(time.RFC3339), a.Do)
	}
}
