package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// The exit statuses of a Nagios plugin, other than 0.
const (
	nagiosWarning  cli.Exit = 1
	nagiosCritical cli.Exit = 2
	nagiosUnknown  cli.Exit = 3
)

// nagiosTimeout is below the ten seconds after which NRPE gives up on a plugin.
const nagiosTimeout = 9 * time.Second

// runNagiosCheck prints the cluster's state as a Nagios plugin does, and returns the exit status.
func (c *statusCmd) runNagiosCheck(ctx context.Context, w io.Writer) error {
	if c.JSON {
		return printNagiosUnknown(w, "--nagios cannot be combined with --json")
	}
	client, err := c.Dial()
	if err != nil {
		return printNagiosUnknown(w, err.Error())
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, nagiosTimeout)
	defer cancel()
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil && (errors.Is(err, api.ErrUnreachable) || ctx.Err() != nil) {
		fmt.Fprintln(w, "QUORUMTA CRITICAL -", escapePipes(mail.Printable(err.Error())))
		return nagiosCritical
	}
	if err != nil {
		return printNagiosUnknown(w, err.Error())
	}
	return printNagiosStatus(w, status)
}

// printNagiosUnknown prints why the state could not be checked, and returns nagiosUnknown.
func printNagiosUnknown(w io.Writer, reason string) error {
	fmt.Fprintln(w, "QUORUMTA UNKNOWN -", escapePipes(mail.Printable(reason)))
	return nagiosUnknown
}

// printNagiosStatus prints a line with the state, the worst problem and performance data, and then all alerts. It returns the
// exit status, which suspensions, routing overrides and trials do not affect although it lists them.
func printNagiosStatus(w io.Writer, status *api.Status) (exit error) {
	alerts := slices.DeleteFunc(problemsOf(status), func(a api.Alert) bool { return a.Notice })
	count := map[string]int{}
	for _, a := range alerts {
		count[alert.Severity(a)]++
	}
	up := len(slices.DeleteFunc(slices.Clone(status.Nodes), func(n api.Node) bool { return !n.Alive }))
	line := fmt.Sprintf("OK - no alerts, %d of %d nodes up", up, len(status.Nodes))
	switch {
	case len(leaderlessShards(status.Shards)) == len(status.Shards):
		line = "CRITICAL - no quorum: " + describeNoQuorum(status)
		exit = nagiosCritical
	case count[alert.Critical] > 0:
		line = "CRITICAL - " + problemTitle(alerts[0])
		exit = nagiosCritical
	case len(alerts) > 0:
		line = "WARNING - " + problemTitle(alerts[0])
		exit = nagiosWarning
	case status.ProblemsUnknown:
		return printNagiosUnknown(w, "this node lacks the problems of other nodes; it has just started, cannot query them, or is a restricted witness")
	}
	var details strings.Builder
	if verdict := status.Verdict(); exit == nil && verdict != api.VerdictFlowing {
		line += "; " + mail.Printable(verdict)
	}
	if all := describeInterventions(status); len(all) > 0 {
		line += "; " + all[0]
		if len(all) > 1 {
			line += fmt.Sprintf("; and %d more", len(all)-1)
			fmt.Fprintln(&details, strings.Join(all, "\n"))
		}
	}
	for _, waitingLine := range waitingLines(status) {
		fmt.Fprintln(&details, waitingLine)
	}
	printProblems(&details, alerts)
	fmt.Fprintf(w, "QUORUMTA %s | critical=%d warnings=%d nodes_up=%d;;;0;%d queued=%s\n%s", escapePipes(line),
		count[alert.Critical], count[alert.Warning], up, len(status.Nodes), queuedValue(status.Shards), escapePipes(details.String()))
	return exit
}

// queuedValue returns the number of queued messages as performance data, in which U means unknown.
func queuedValue(shards []api.Shard) string {
	var total uint64
	for _, s := range shards {
		if s.QueuedUnknown {
			return "U"
		}
		total += s.Queued
	}
	return fmt.Sprint(total)
}

// escapePipes replaces the character that starts a plugin's performance data.
func escapePipes(text string) string { return strings.ReplaceAll(text, "|", "/") }
