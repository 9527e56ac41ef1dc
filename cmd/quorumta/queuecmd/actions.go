package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

// actionArgs holds the arguments that all queue actions share: the messages to act on and the reason.
type actionArgs struct {
	cli.Target
	selectionFlags
	IDs    []string `arg:"" optional:"" name:"id" help:"Message IDs. You can instead select messages with --search, or with flags such as --sender or --domain. A filter on recipients, such as --domain or --state, changes only the recipients that match it."`
	All    bool     `help:"Apply to every message in the queue. Required unless you select messages by ID or with flags such as --sender."`
	DryRun bool     `help:"Show which messages would change and which would be skipped, without changing anything. In JSON output, \"changed\" then counts the messages that would change."`
	Reason string   `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`

	// scopeName names the mail from which the command selects, unless that is all queued mail.
	scopeName string
}

// actionSender sends a queue command for one message or, if id is "", for the selection.
type actionSender func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error)

// apply performs an action on the messages selected by the command line and prints the result.
func (c *actionArgs) apply(ctx context.Context, s cli.Streams, action api.Action) error {
	return c.run(s, string(action), func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		return client.Change(ctx, api.ProcQueueAction, c.actionRequest(action, id, sel))
	})
}

// actionRequest returns the request for an action on one message or on a selection.
func (c *actionArgs) actionRequest(action api.Action, id mail.MessageID, sel api.Selection) api.ActionRequest {
	return api.ActionRequest{Action: action, ID: id, Selection: sel, All: c.All, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason}
}

// parseTarget returns the message IDs on the command line or, if there are none, the selection.
func (c *actionArgs) parseTarget() (ids []mail.MessageID, sel api.Selection, err error) {
	sel, err = c.parseSelection()
	switch {
	case err != nil:
		return nil, sel, err
	case len(c.IDs) == 0 && sel.Empty() && !c.All:
		return nil, sel, cli.UsageError{Text: "no messages selected; give message IDs, selection flags such as --search or --domain, or --all"}
	case len(c.IDs) > 0 && (!sel.Empty() || c.All):
		return nil, sel, cli.UsageError{Text: "message IDs cannot be combined with selection flags or --all; put quotes around a value that has spaces"}
	}
	for _, text := range c.IDs {
		id, err := mail.ParseMessageID(text)
		if err != nil {
			return nil, sel, cli.UsageError{Text: fmt.Sprintf("%s: %v", text, err)}
		}
		ids = append(ids, id)
	}
	return ids, sel, nil
}

// run calls send for each message ID on the command line, or once for the selection, and prints the combined
// result. A failure for one message does not stop the others.
func (c *actionArgs) run(s cli.Streams, name string, send actionSender) error {
	ids, sel, err := c.parseTarget()
	if err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	var total api.Result
	if len(ids) == 0 {
		cli.PrintSelection(s, cmp.Or(c.scopeName, "queued messages"), c.describe(sel, time.Now()))
		total, err = send(client, "", sel)
	}
	for _, id := range ids {
		done, runErr := send(client, id, sel)
		switch {
		case runErr == nil:
			total.Add(done)
			continue
		case done.OutcomeUnknown:
			total.AddUnknown(1)
		case errors.Is(runErr, api.ErrNotFound):
			total.AddSkipped("not in the queue", id)
		default:
			total.AddSkipped("the request failed", id)
		}
		err = errors.Join(err, withMessageID(id, runErr))
	}
	total.DryRun = c.DryRun
	text := ""
	if err == nil || total.Changed > 0 || len(ids) > 1 {
		text = formatResult(name, &total)
	}
	return cli.PrintResult(s, c.JSON, total, text, cmp.Or(err, total.Drops.Err()))
}

// withMessageID returns err with the message ID in front, instead of at the start or end, where a node may have put it.
func withMessageID(id mail.MessageID, err error) error {
	text := strings.TrimSuffix(strings.TrimPrefix(err.Error(), string(id)+": "), ": "+string(id))
	return errutil.Mark(fmt.Errorf("%s: %s", id, text), err)
}

// formatResult returns the text output of a queue command. A dry run starts with the messages that would change.
func formatResult(name string, result *api.Result) string {
	if !result.DryRun {
		return fmt.Sprintf("%s: %d messages", name, result.Changed) + formatPartial(result)
	}
	var text strings.Builder
	if len(result.Messages) > 0 {
		_ = printMessages(&text, result.Messages, time.Now()) // a Builder never fails
	}
	if more := result.Changed - len(result.Messages); more > 0 {
		hint := "; quorumta queue list takes the same selection flags"
		if name == "resend" || name == "dismiss" { // their messages are not in the queue
			hint = ""
		}
		fmt.Fprintf(&text, "and %d more%s\n", more, hint)
	}
	if result.PartialCount > 0 {
		fmt.Fprintf(&text, "%d messages have other recipients, which are not listed and would not change\n", result.PartialCount)
	}
	fmt.Fprintf(&text, "%s would change %d messages of %d that match (dry run)", name, result.Changed, result.Matched)
	return text.String()
}

// formatPartial returns a line for each message of which a command has changed only some recipients.
func formatPartial(result *api.Result) string {
	var text strings.Builder
	for _, change := range result.Partial {
		text.WriteString("\n" + mail.Printable(change.String()))
	}
	if more := result.PartialCount - len(result.Partial); more > 0 {
		fmt.Fprintf(&text, "\nand only the selected recipients of %d more messages", more)
	}
	return text.String()
}

type holdCmd struct{ actionArgs }

// Run puts the selected messages on hold.
func (c *holdCmd) Run(ctx context.Context, s cli.Streams) error {
	return c.apply(ctx, s, api.ActionHold)
}

type releaseCmd struct {
	actionArgs
	Restored  bool     `help:"Resume delivery of the mail that \"cluster restore\", \"recover\" or \"queue import\" paused: all of it, or only the messages that you select. Messages that are on hold stay on hold."`
	Recipient []string `help:"Release only this recipient, which a policy rule or an operator has put on hold by itself. Requires exactly one message ID. Can be repeated." placeholder:"ADDRESS"`
}

// Run releases held messages or recipients. With --restored, it resumes delivery of restored mail instead.
func (c *releaseCmd) Run(ctx context.Context, s cli.Streams) error {
	if len(c.Recipient) > 0 {
		return c.releaseRecipients(ctx, s)
	}
	if !c.Restored {
		return c.apply(ctx, s, api.ActionRelease)
	}
	c.scopeName = "restored messages"
	if len(c.IDs) == 0 && c.selectionFlags == (selectionFlags{}) && !c.DryRun {
		cli.PrintSelection(s, c.scopeName, nil)
		return cli.RunChange(ctx, &c.Target, s, "delivery of restored mail has resumed", func(client *api.Client, ctx context.Context) (api.Result, error) {
			return client.Change(ctx, api.ProcQueueResume, api.ResumeRequest{By: cli.CurrentUser(), Reason: c.Reason})
		})
	}
	c.All = c.All || len(c.IDs) == 0 // --restored is a selection in itself
	return c.run(s, "release", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		sel.Restored = id == ""
		return client.Change(ctx, api.ProcQueueAction, c.actionRequest(api.ActionResume, id, sel))
	})
}

// releaseRecipients releases the recipients named by --recipient in a single message.
func (c *releaseCmd) releaseRecipients(ctx context.Context, s cli.Streams) error {
	if len(c.IDs) != 1 || c.Restored {
		return cli.UsageError{Text: "--recipient requires exactly one message ID and cannot be combined with --restored"}
	}
	return c.run(s, "release", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		q := c.actionRequest(api.ActionRelease, id, sel)
		q.Recipients = c.Recipient
		return client.Change(ctx, api.ProcQueueAction, q)
	})
}

type retryCmd struct{ actionArgs }

// Run makes the selected messages due for delivery now.
func (c *retryCmd) Run(ctx context.Context, s cli.Streams) error {
	return c.apply(ctx, s, api.ActionRetry)
}

type removeCmd struct{ actionArgs }

// Run removes the selected messages from the queue without notifying their senders.
func (c *removeCmd) Run(ctx context.Context, s cli.Streams) error {
	return c.apply(ctx, s, api.ActionRemove)
}

type bounceCmd struct{ actionArgs }

// Help implements kong.HelpProvider.
func (c *bounceCmd) Help() string {
	return "Each message is put on hold, and is bounced once any delivery attempt in progress has finished. The text of --reason is included in the bounce message."
}

// Run returns the selected messages to their senders.
func (c *bounceCmd) Run(ctx context.Context, s cli.Streams) error {
	return c.run(s, "bounce", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		return client.Change(ctx, api.ProcQueueBounce, api.BounceRequest{
			ID: id, Selection: sel, All: c.All, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason,
		})
	})
}
