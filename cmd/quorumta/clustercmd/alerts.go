package clustercmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/mail"
)

// maxPrintedNotices limits the notices in the text output, since there can be one per destination.
const maxPrintedNotices = 10

// severityLabels holds the heading and line prefix of each severity. Scripts match "ALARM:" and "look:".
var severityLabels = map[string]struct{ heading, prefix string }{
	alert.Critical: {"Critical alerts:", "ALARM"},
	alert.Warning:  {"Warnings:", "look"},
	alert.Notice:   {"Notices:", "note"},
}

// problemsOf returns the problems to print, worst first. An older node reports only alerts.
func problemsOf(status *api.Status) []api.Alert {
	if len(status.Problems) == 0 {
		return alert.Group(status.Alerts)
	}
	return alert.Group(status.Problems)
}

// printVerdict prints whether mail is getting through, as the overview does, and what else awaits the operator.
func printVerdict(w io.Writer, status *api.Status) {
	fmt.Fprintf(w, "%s.", mail.Printable(status.Verdict()))
	if len(status.Alerts) > 0 {
		fmt.Fprint(w, " See the alerts below.")
	}
	for _, line := range slices.Concat(describeSurvivors(status), describeInterventions(status), waitingLines(status)) {
		fmt.Fprint(w, "\n", line)
	}
	if status.Restored > 0 {
		fmt.Fprintf(w, "\nMessages that wait after a restore, recovery or import: %d. Review them, then run quorumta queue release --restored.", status.Restored)
	}
	fmt.Fprint(w, "\n\n")
}

// describeNoQuorum says what happens to mail while no shard has a leader.
func describeNoQuorum(status *api.Status) string {
	if status.UsesFallback() {
		return "only the fallback queue accepts and delivers mail"
	}
	return "no mail is being accepted or delivered"
}

// printProblems prints each problem with its last reply and its advice, under a heading for its severity.
func printProblems(w io.Writer, problems []api.Alert) {
	printed := map[string]int{}
	for i, a := range problems {
		severity := alert.Severity(a)
		if printed[alert.Notice] == maxPrintedNotices {
			fmt.Fprintf(w, "and %d more; --json lists them all\n", len(problems)-i)
			return
		}
		if printed[severity] == 0 {
			fmt.Fprintf(w, "\n%s\n", severityLabels[severity].heading)
		}
		printed[severity]++
		fmt.Fprintf(w, "%s: %s, since %s\n    %s\n", severityLabels[severity].prefix, problemTitle(a), a.Since.Format(time.RFC3339), mail.Printable(a.Action))
		if !strings.Contains(a.Summary, a.Reply) {
			fmt.Fprintf(w, "    Last reply: %s\n", mail.Printable(a.Reply))
		}
		if a.Unconfirmed {
			fmt.Fprintln(w, "    No node is observing this at the moment, but nothing has shown that it is over.")
		}
	}
}

// problemTitle returns a problem's summary and the nodes that report it.
func problemTitle(a api.Alert) string {
	if a.Node == "" {
		return mail.Printable(a.Summary)
	}
	return mail.Printable(a.Summary + " (" + a.Node + ")")
}
