package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// ReportCommand is the command line of "quorumta report".
type ReportCommand struct {
	cli.Target
	Month       string   `help:"Month to report on, in UTC: one such as 2026-11, or last. Default: the current month." placeholder:"MONTH"`
	Application []string `help:"Report only on this application: a name, login:NAME or client:ADDRESS. Can be repeated." name:"app" aliases:"application" sep:"none" placeholder:"NAME"`
	Daily       bool     `help:"Print a row for each day instead of each application. The JSON output always has both."`
	CSV         bool     `help:"Print CSV." name:"csv"`
}

// Help implements kong.HelpProvider.
func (*ReportCommand) Help() string {
	return `These columns count recipients:

  ACCEPTED   entered the queue; the sum of the following six
  DELIVERED  accepted by the next hop, even if a bounce came later
  FAILED     rejected permanently, expired, or bounced by an operator
  REMOVED    removed without a bounce
  QUEUED     still waiting
  DROPPED    dropped by an alias, a router or the discard transport
  SANDBOXED  kept from its recipient by a sandbox

An alias counts as its members, a resent message counts again, and a duplicate counts once. Imported mail counts on the day of its import. Before format version 15, dropped and sandboxed mail was counted as removed or delivered.

IN 10S, IN 1M and IN 1H are the shares of ACCEPTED, without DROPPED and SANDBOXED, that were delivered within that time, rounded down. Failed, held and queued mail lowers them. Scheduled mail is timed from its release time.

BYTES counts each message once, however many recipients it has. PEAK/MIN is the number of messages that the cluster accepted in the busiest minute, which JSON and CSV give as busiest_minute.

On each day, a shard counts up to 1,000 unnamed clients and 1,000 other applications separately. It combines the rest as other:clients and other:applications, and the total stays exact.`
}

// Validate rejects invalid months, empty selections and conflicting flags.
func (c *ReportCommand) Validate(k *kong.Context) error {
	if c.CSV && c.JSON {
		return errors.New("--csv cannot be combined with --json")
	}
	if _, err := api.ParseMonth(c.Month, time.Now()); err != nil {
		return fmt.Errorf("--month: %w", err)
	}
	return cli.RejectEmpty(k, "month", "app")
}

// Run prints the report. The caveats are part of every format, so that they stay with a saved copy.
func (c *ReportCommand) Run(ctx context.Context, s cli.Streams) error {
	request := api.ReportRequest{Month: c.Month, Applications: c.Application}
	var hasGaps bool
	query := func(client *api.Client, ctx context.Context) (*api.MonthlyReport, error) {
		report, err := client.Call(ctx, api.ProcReportShow, request)
		hasGaps = err == nil && report.HasGaps
		return report, err
	}
	stale := func(report *api.MonthlyReport) []uint16 { return report.Stale }
	err := cli.RunShardQuery(ctx, &c.Target, s, query, stale, func(report *api.MonthlyReport) error {
		if !c.CSV {
			return printReportTable(s.Out, report, c.Daily)
		}
		for _, reason := range report.Missing {
			fmt.Fprintln(s.Err, "the report is incomplete:", mail.Printable(reason))
		}
		return report.WriteCSV(s.Out, c.Daily)
	})
	if err == nil && hasGaps {
		return errors.New("the report may lack the mail of a part of this month; repeating the command cannot change that")
	}
	return err
}

// printReportTable prints a title, the caveats, a row for each application or day, and the total.
func printReportTable(out io.Writer, report *api.MonthlyReport, daily bool) error {
	w := cli.NewTable(out, 0)
	title := "Mail accepted in " + report.Month + " (UTC)"
	if len(report.Selected) > 0 {
		title += " from " + strings.Join(report.Selected, ", ")
	}
	fmt.Fprintln(w, mail.Printable(title)+". ACCEPTED to IN 1H, DROPPED and SANDBOXED count recipients; PEAK/MIN is the most messages in one minute.")
	for _, caveat := range report.Caveats() {
		fmt.Fprintln(w, mail.Printable(caveat))
	}
	heading := "APPLICATION"
	rows := report.Applications
	if daily {
		heading = "DAY"
		rows = report.Days
	}
	fmt.Fprintln(w, "\n"+heading+"\tMESSAGES\tACCEPTED\tDELIVERED\tFAILED\tREMOVED\tQUEUED\tIN 10S\tIN 1M\tIN 1H\tBYTES\tPEAK/MIN\tDROPPED\tSANDBOXED")
	for _, r := range append(slices.Clone(rows), report.Total) {
		bytes, peak := r.Volume(api.FormatInteger, api.FormatInteger, ">=", "unknown")
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%d\t%d\n", mail.Printable(cmp.Or(r.Application, r.Day, "TOTAL")),
			r.Messages, r.Accepted, r.Delivered, r.Failed, r.Removed, r.Queued,
			strings.Join(r.Percentages("%", "-"), "\t"), bytes, peak, r.Dropped, r.Sandboxed)
	}
	return w.Flush()
}
