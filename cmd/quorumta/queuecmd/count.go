package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
	"quorumta/node/recovery"
)

type countCmd struct {
	sourceFlags
	selectionFlags
	By    string `help:"Print a table of queued recipients by message age, like Postfix's qshape. Group the rows by the recipient's domain, by the host that was tried last, by sender, or by application (also app)." enum:",domain,host,sender,application,app" default:""`
	Limit int    `help:"With --by: maximum number of rows." default:"50"`
}

// Run prints message counts by state or, with --by, recipient counts by age.
func (c *countCmd) Run(ctx context.Context, s cli.Streams) error {
	selected, err := c.parseSelection()
	if err != nil {
		return err
	}
	from, err := c.openReader()
	if err != nil {
		return err
	}
	defer from.Close()
	query := func() (*api.QueueTotals, error) {
		return from.Count(ctx, api.CountRequest{Selection: selected, GroupBy: expandApp(c.By), Limit: c.Limit})
	}
	t, err := cli.RetryWhileStale(ctx, query, func(t *api.QueueTotals) []uint16 { return t.Stale })
	switch {
	case err != nil:
		return err
	case c.JSON:
		err = cli.PrintJSON(s.Out, t)
	default:
		err = printTotals(s, t)
		printDrops(s, t.Drops)
	}
	return errors.Join(err, cli.StaleShardsError(t.Stale))
}

// printTotals prints the queue totals or the age table, after a notice for each shard whose restored mail is
// paused.
func printTotals(s cli.Streams, t *api.QueueTotals) error {
	for _, reason := range t.Suspended {
		description := "restored from a backup"
		if reason.By == recovery.ByRecover {
			description = "recovered from a surviving node"
		}
		fmt.Fprintf(s.Err, "shard %d was %s as of %s; its mail is not delivered until you run quorumta queue release --restored\n",
			reason.Shard, description, reason.Backup.Format(time.RFC3339))
	}
	if t.Ages != nil {
		return printAges(s, t.Ages)
	}
	_, err := fmt.Fprintf(s.Out, "total %d\ndue %d\ndeferred %d\nheld %d\nin flight %d\n", t.Total, t.Due, t.Deferred, t.Held, t.InFlight)
	return err
}

// printAges prints recipient counts by message age, like Postfix's qshape.
func printAges(s cli.Streams, a *api.Ages) error {
	w := cli.NewTable(s.Out, tabwriter.AlignRight)
	fmt.Fprint(w, strings.ToUpper(a.GroupBy), "\tALL\t")
	for _, minutes := range a.Minutes {
		fmt.Fprintf(w, "%dm\t", minutes)
	}
	fmt.Fprintln(w, "OLDER\t")
	row := func(name string, recipients []uint64) {
		var all uint64
		for _, n := range recipients {
			all += n
		}
		fmt.Fprintf(w, "%s\t%d\t", mail.Printable(name), all)
		for _, n := range recipients {
			fmt.Fprintf(w, "%d\t", n)
		}
		fmt.Fprintln(w)
	}
	row("TOTAL", a.Recipients)
	for _, g := range a.Groups {
		switch {
		case g.Name != "":
			row(g.Name, g.Recipients)
		case a.GroupBy == "sender":
			row("<>", g.Recipients)
		default:
			row("-", g.Recipients)
		}
	}
	if a.Omitted > 0 {
		fmt.Fprintf(s.Err, "%d more rows; use --limit %d to see them all\n", a.Omitted, len(a.Groups)+a.Omitted)
	}
	return w.Flush()
}
