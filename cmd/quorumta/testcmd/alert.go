package testcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// alertCmd implements "quorumta test alert".
type alertCmd struct {
	Channel  string `arg:"" optional:"" help:"Name of a channel in alerts.channels, or heartbeat. Default: all of them. application:NAME tests the contacts of an application."`
	AllNodes bool   `help:"Send one notification from every full node, to find a node that cannot reach a channel."`
	cli.Target
}

// Run sends the notification and prints the result for each node and channel.
func (c *alertCmd) Run(ctx context.Context, s cli.Streams) error {
	var test *api.AlertTest
	err := cli.RunQuery(ctx, &c.Target, s, func(client *api.Client, ctx context.Context) (_ *api.AlertTest, err error) {
		test, err = client.Call(ctx, api.ProcAlertTest, api.AlertTestRequest{Channel: c.Channel, AllNodes: c.AllNodes})
		return test, err
	}, func(t *api.AlertTest) error { return printAlertTest(s.Out, t) })
	has := func(outcome api.AlertTestOutcome) bool {
		return slices.ContainsFunc(test.Results, func(r api.AlertTestResult) bool { return r.Outcome == outcome })
	}
	switch {
	case err != nil:
		return err
	case has(api.AlertTestFailed):
		return cli.Exit(cli.ExitFailed)
	case has(api.AlertTestUnknown):
		return cli.Exit(cli.ExitNoQuorum)
	}
	return nil
}

// printAlertTest prints a table of the results.
func printAlertTest(w io.Writer, t *api.AlertTest) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tCHANNEL\tRESULT")
	for _, r := range t.Results {
		channel := cmp.Or(r.Channel, "-")
		if r.Recipient != "" {
			channel += " <" + r.Recipient + ">"
		}
		result := string(r.Outcome)
		if r.Error != "" {
			result += ": " + r.Error
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", r.Node, mail.Printable(channel), mail.Printable(result))
	}
	return table.Flush()
}
