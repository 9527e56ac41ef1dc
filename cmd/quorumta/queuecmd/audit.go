package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// auditCmd implements "quorumta audit", which shows the audit log.
type auditCmd struct {
	cli.Target
	Since string   `help:"Show only the audit log entries made since this time. Give an age (2h, 3d), a time of day (9:30), a weekday (wed), a date (2026-12-16) or a date and time (2026-12-16T9:30)." placeholder:"TIME"`
	Until string   `help:"Show only the audit log entries made before this time. Accepts the same formats as --since." placeholder:"TIME"`
	Limit int      `help:"Maximum number of audit log entries to show. The newest are shown first." default:"50"`
	Class []string `help:"Show only the records of these classes: admin (actions on anything but messages), mail (actions on messages), denied, login, failed-login, read (searches, exports and histories) or loss." placeholder:"CLASS"`

	Follow     bool   `help:"Print the records oldest first, one JSON object per line, and keep printing new ones. Reconnects if the node restarts. Each record has a number and a cursor; gap counts the records before it that are no longer retained."`
	Cursor     string `help:"Print the records after the one with this cursor, in the format of --follow. A cursor is valid on every node, and after a restore or recovery." xor:"cursor" placeholder:"CURSOR"`
	CursorFile string `help:"Like --cursor, but read the cursor from this file and update it after printing. A missing file starts with the oldest record. If the command is killed between printing and updating, it repeats those records." xor:"cursor" placeholder:"FILE"`

	Words []string `arg:"" optional:"" help:"Show only the audit log entries that contain all of these words, such as a user name, message ID or command. An address or domain also finds the entries that name a message from or to it." placeholder:"WORD"`
}

// Validate rejects an empty cursor, which would repeat the whole log.
func (*auditCmd) Validate(k *kong.Context) error {
	return cli.RejectEmpty(k, "cursor", "cursor-file", "class")
}

// Run fetches up to --limit matching audit log entries and prints them.
func (c *auditCmd) Run(ctx context.Context, s cli.Streams) error {
	q := api.AuditRequest{Query: strings.Join(c.Words, " "), Classes: c.Class}
	now := time.Now()
	var err error
	q.Since, q.Until, err = cli.ParseTimeRange(c.Since, c.Until, now)
	if err != nil {
		return err
	}
	if c.Follow || c.Cursor != "" || c.CursorFile != "" {
		return c.printFeed(ctx, s, q.Since)
	}
	if c.Limit < 1 {
		return cli.UsageError{Text: "--limit must be at least 1"}
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	all := &api.AuditResponse{Records: []api.AuditRecord{}, More: true}
	for all.More && len(all.Records) < c.Limit {
		q.Limit = min(1000, c.Limit-len(all.Records))
		page, err := client.Call(ctx, api.ProcAuditList, q)
		if err != nil {
			return err
		}
		page.Records = append(all.Records, page.Records...)
		all = page
		if all.More {
			q.Until = &all.Records[len(all.Records)-1].At
		}
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, all)
	}
	return printAuditLog(s, all, now)
}

// printAuditLog prints audit log entries as a table, and notes on standard error if the list is empty or
// incomplete.
func printAuditLog(s cli.Streams, page *api.AuditResponse, now time.Time) error {
	w := cli.NewTable(s.Out, 0)
	if len(page.Records) > 0 {
		fmt.Fprintln(w, "TIME\tUSER\tACTION\tTARGET\tREASON")
	}
	for i := range page.Records {
		a := &page.Records[i]
		command := a.Command()
		affected := strings.Join(a.Affected[:min(len(a.Affected), 2)], ", ")
		if a.Arguments != "" {
			command += " (" + a.Arguments + ")"
		}
		if a.OutcomeUnknown {
			command += ", outcome unknown: " + a.Error
		} else if a.Error != "" {
			command += ", failed: " + a.Error
		}
		if notes := a.Notes(); len(notes) > 0 {
			command += ", " + strings.Join(notes, ", ")
		}
		if a.Class == "loss" && a.Count > 0 {
			affected = fmt.Sprintf("%d records", a.Count)
		} else if a.Count > min(len(a.Affected), 2) {
			affected = strings.TrimSuffix(fmt.Sprintf("%d messages: %s", a.Count, affected), ": ")
		}
		fmt.Fprint(w, formatShortTime(a.At.Local(), now))
		for _, text := range []string{a.By, command, affected, a.Reason} {
			fmt.Fprint(w, "\t", mail.Printable(cmp.Or(text, "-")))
		}
		fmt.Fprintln(w)
	}
	err := w.Flush()
	for _, reason := range page.Missing {
		fmt.Fprintln(s.Err, "the list may be incomplete:", reason)
	}
	switch {
	case page.More:
		fmt.Fprintln(s.Err, "the audit log has older entries; raise --limit or use --until to see them")
	case len(page.Records) == 0:
		fmt.Fprintln(s.Err, "no matching audit log entries found")
	}
	return err
}
