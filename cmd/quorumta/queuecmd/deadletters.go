package queuecmd

import (
	"context"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

type deadLettersCmd struct {
	cli.Target
	selectionFlags
	Limit int `help:"Maximum number of messages to list, newest first; 0 lists up to 10,000." default:"100"`
}

// Run lists the selected dead letters.
func (c *deadLettersCmd) Run(ctx context.Context, s cli.Streams) error {
	selected, err := c.parseSelection()
	if err != nil {
		return err
	}
	list := cli.Request(api.ProcDeadLetterList, api.DeadLetterRequest{Selection: selected, Limit: c.Limit})
	return cli.RunQuery(ctx, &c.Target, s, list, func(found *api.DeadLetters) error { return printDeadLetters(s, found) })
}

// printDeadLetters prints a table with one row for each listed recipient of each dead letter.
func printDeadLetters(s cli.Streams, found *api.DeadLetters) error {
	w := cli.NewTable(s.Out, 0)
	fmt.Fprintln(w, "ID\tRETAINED UNTIL\tAPPLICATION\tFROM\tTO\tLAST REPLY")
	for _, m := range found.Messages {
		until := "-"
		if m.RetainedUntil != nil {
			until = m.RetainedUntil.Format(time.RFC3339)
		}
		message := fmt.Sprintf("%s\t%s\t%s\t<%s>", m.ID, until, mail.Printable(m.Owner), mail.Printable(m.From))
		for _, r := range m.Recipients {
			fmt.Fprintf(w, "%s\t%s\t%s\n", message, mail.Printable(r.Address), mail.Printable(r.Reply))
		}
		if more := m.FailedRecipients - len(m.Recipients); more > 0 {
			fmt.Fprintf(w, "%s\tand %d more\t\n", message, more)
		}
	}
	err := w.Flush()
	if found.Total > len(found.Messages) {
		fmt.Fprintf(s.Err, "these are the newest %d of %d dead letters; raise --limit or narrow the selection\n", len(found.Messages), found.Total)
	}
	return err
}

type dismissCmd struct{ actionArgs }

// Help implements kong.HelpProvider.
func (c *dismissCmd) Help() string {
	return "The selection flags and --all select dead letters instead of queued messages. Their senders are not notified, and their history remains."
}

// Run deletes the selected dead letters.
func (c *dismissCmd) Run(ctx context.Context, s cli.Streams) error {
	c.scopeName = "dead letters"
	return c.run(s, "dismiss", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		return client.Change(ctx, api.ProcDeadLetterDismiss, api.DismissRequest{
			ID: id, Selection: sel, All: c.All, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason,
		})
	})
}
