package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

type resendCmd struct {
	cli.Target
	selectionFlags
	ID          string   `arg:"" optional:"" help:"Message ID. You can instead select messages with --search, or with flags such as --sender or --domain."`
	More        []string `arg:"" optional:"" help:"More message IDs."`
	All         bool     `help:"Resend every retained message. Without --failed or --dead-letters, this includes recipients that already have it."`
	DryRun      bool     `help:"Show which messages would be resent, and to whom, without sending anything."`
	Reason      string   `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
	Failed      bool     `help:"Send only to the recipients that failed. Without another selection, this selects all retained messages that have one." xor:"recipients"`
	DeadLetters bool     `help:"Like --failed, but only if the bounce did not reach the sender either." xor:"recipients"`
	To          []string `help:"Send to this address. Requires exactly one message ID. Can be repeated. Default: all recipients, except those that were removed, replaced or dropped." placeholder:"ADDRESS" sep:"none" xor:"recipients"`
}

// Help implements kong.HelpProvider.
func (c *resendCmd) Help() string {
	return "The selection flags select retained messages instead of queued ones. --domain and --search also restrict the recipients. " +
		"Recipients that have been resent before are skipped, even if the resend went to a corrected address, so it is safe to repeat the command. " +
		"Held mail and recipients that an operator has bounced or dismissed are skipped too. " +
		"The exception is a single message ID without --failed or --dead-letters, which is sent again; the command names earlier resends, and asks first on a terminal. " +
		"Recipients that have unsubscribed or complained are always skipped."
}

// Validate rejects an empty ID, as an unset shell variable produces, because --failed would then select all
// messages. kong calls it after parsing.
func (c *resendCmd) Validate(k *kong.Context) error {
	if c.ID == "" && slices.ContainsFunc(k.Path, func(p *kong.Path) bool { return p.Positional != nil }) {
		return errors.New("the message ID is empty")
	}
	return c.selectionFlags.Validate(k)
}

// Run queues copies of the selected messages.
func (c *resendCmd) Run(ctx context.Context, s cli.Streams) error {
	args := &actionArgs{Target: c.Target, selectionFlags: c.selectionFlags, All: c.All, DryRun: c.DryRun}
	if c.ID != "" {
		args.IDs = append([]string{c.ID}, c.More...)
	}
	only := ""
	args.scopeName = "retained messages"
	switch {
	case c.Failed:
		only = api.OnlyFailed
		args.scopeName = "failed recipients of retained messages"
	case c.DeadLetters:
		only = api.OnlyDeadLetters
		args.scopeName = "dead letters"
	case len(args.IDs) == 1:
		return c.resendOne(ctx, s, args)
	case len(c.To) > 0:
		return cli.UsageError{Text: "--to requires exactly one message ID"}
	}
	if only != "" && len(args.IDs) == 0 && c.selectionFlags == (selectionFlags{}) {
		args.All = true
	}
	return args.run(s, "resend", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		return client.Change(ctx, api.ProcQueueResendAll, api.ResendAllRequest{
			ID: id, Selection: sel, All: args.All, Only: only, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason,
		})
	})
}

// resendOne queues a copy of a completed message and prints the new message ID.
func (c *resendCmd) resendOne(ctx context.Context, s cli.Streams, args *actionArgs) error {
	ids, _, err := args.parseTarget()
	if err != nil {
		return err
	}
	for _, text := range c.To {
		if !isAddress(text) {
			return cli.UsageError{Text: text + " is not a valid email address; use the form user@domain"}
		}
	}
	q := api.ResendRequest{ID: ids[0], To: c.To, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason}
	resend := func(client *api.Client, ctx context.Context) (*api.ResendResponse, error) {
		interactive := !c.DryRun && !c.JSON && cli.StdinIsTerminal()
		if interactive {
			if err := confirmRepetition(ctx, s, client, q); err != nil {
				return nil, err
			}
		}
		resent, err := client.Call(ctx, api.ProcQueueResend, q)
		if err != nil {
			return nil, err
		}
		if !interactive {
			printResends(s.Err, "warning: it was already resent", resent.Earlier)
		}
		for _, line := range resent.Notes() {
			fmt.Fprintln(s.Err, mail.Printable(line))
		}
		return resent, nil
	}
	return cli.RunQuery(ctx, &c.Target, s, resend, func(resent *api.ResendResponse) error {
		if c.DryRun {
			_, err := fmt.Fprintf(s.Out, "resend would queue %s again for %s (dry run)\n", q.ID, mail.Printable(strings.Join(resent.To, ", ")))
			return err
		}
		copies := cmp.Or(strings.Trim(fmt.Sprint(resent.IDs), "[]"), string(resent.ID))
		_, err := fmt.Fprintf(s.Out, "resend: %s was queued again as %s\n", q.ID, copies)
		return err
	})
}

// confirmRepetition returns an error if the message has been resent before, and the user does not want to repeat that.
func confirmRepetition(ctx context.Context, s cli.Streams, client *api.Client, q api.ResendRequest) error {
	q.DryRun = true
	preview, err := client.Call(ctx, api.ProcQueueResend, q)
	if err != nil || len(preview.Earlier) == 0 {
		return err
	}
	printResends(s.Err, "it was already resent", preview.Earlier)
	confirmed, err := cli.Confirm(ctx, s.Err, "Resend it again?")
	if err == nil && !confirmed {
		return errors.New("the message was not resent")
	}
	return err
}
