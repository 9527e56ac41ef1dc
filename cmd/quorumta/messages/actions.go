package messages

import (
	"context"
	"errors"
	"fmt"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// actionArgs holds the arguments that all queue actions share: the messages to act on and the reason.
type actionArgs struct {
	console.Target
	selection
	IDs []string `arg:"" optional:"" name:"id" help:"Message IDs. You can instead select messages with flags such as --sender or --domain."`
	All bool     `help:"Apply to every message in the queue. Required unless you select messages by ID or with flags such as --sender."`
	Why string   `name:"reason" aliases:"why" help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// apply performs act on the messages selected by the command line and prints how many were affected.
func (c *actionArgs) apply(ctx context.Context, s console.Streams, action api.Action) error {
	sel, err := c.parseSelection()
	if err != nil {
		return err
	}
	return c.applyToSelection(ctx, s, action, sel)
}

// applyToSelection is like apply, but uses sel instead of the selection flags.
func (c *actionArgs) applyToSelection(ctx context.Context, s console.Streams, action api.Action, sel api.Selection) error {
	name := string(action)
	if action == api.ActionResume {
		name = string(api.ActionRelease) // print the name of the command that the user typed
	}
	return c.applyEach(s, name, sel, func(client *api.Client, id mail.MessageID) (int, error) {
		q := api.ActionRequest{Action: action, ID: id, By: console.Whoami(), Reason: c.Why}
		if id == "" {
			q.Selection, q.All = sel, c.All
		}
		return client.ApplyAction(ctx, q)
	})
}

// applyEach calls act for each message ID on the command line, or once with an empty ID for a selection, and
// prints the total count. A failure for one message does not stop the others.
func (c *actionArgs) applyEach(s console.Streams, name string, sel api.Selection, action func(*api.Client, mail.MessageID) (int, error)) error {
	if len(c.IDs) == 0 && sel == (api.Selection{}) && !c.All {
		return console.UsageError{Text: "no messages selected; give message IDs, selection flags such as --domain, or --all"}
	}
	if len(c.IDs) > 0 && (sel != api.Selection{} || c.All) {
		return console.UsageError{Text: "message IDs cannot be combined with selection flags or --all"}
	}
	ids := make([]mail.MessageID, 0, len(c.IDs))
	for _, text := range c.IDs {
		id, err := mail.ParseMessageID(text)
		if err != nil {
			return console.UsageError{Text: fmt.Sprintf("%s: %v", text, err)}
		}
		ids = append(ids, id)
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	total := 0
	if len(ids) == 0 {
		total, err = action(client, "")
	}
	for _, id := range ids {
		n, failed := action(client, id)
		total += n
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", id, failed))
		}
	}
	if c.JSON {
		if e := console.PrintJSON(s.Out, api.Done{Count: total, Unknown: errors.Is(err, api.ErrOutcomeUnknown)}); err == nil {
			err = e
		}
		return err
	}
	if err == nil || total > 0 || len(ids) > 1 {
		fmt.Fprintf(s.Out, "%s: %d messages\n", name, total)
	}
	return err
}

type holdCmd struct{ actionArgs }

// Run puts the selected messages on hold.
func (c *holdCmd) Run(ctx context.Context, s console.Streams) error {
	return c.apply(ctx, s, api.ActionHold)
}

type releaseCmd struct {
	actionArgs
	Restored  bool     `help:"Resume delivery of the mail that \"cluster restore\", \"recover\" or \"queue import\" paused: all of it, or only the messages that you select. Messages that are on hold stay on hold."`
	Recipient []string `help:"Release only this recipient, which a policy rule has put on hold. Requires exactly one message ID. Can be repeated." placeholder:"ADDRESS"`
}

// Run releases held messages or recipients. With --restored, it resumes delivery of restored mail instead.
func (c *releaseCmd) Run(ctx context.Context, s console.Streams) error {
	if len(c.Recipient) > 0 {
		return c.releaseRecipients(ctx, s)
	}
	if !c.Restored {
		return c.apply(ctx, s, api.ActionRelease)
	}
	sel, err := c.parseSelection()
	if err != nil {
		return err
	}
	if len(c.IDs) > 0 {
		return c.applyToSelection(ctx, s, api.ActionResume, sel)
	}
	if sel != (api.Selection{}) {
		sel.Restored = true
		return c.applyToSelection(ctx, s, api.ActionResume, sel)
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.Resume(ctx, console.Whoami()); err != nil {
		return err
	}
	if c.JSON {
		return console.PrintJSON(s.Out, api.Done{})
	}
	_, err = fmt.Fprintln(s.Out, "delivery of restored mail has resumed")
	return err
}

// releaseRecipients releases the recipients named by --recipient in a single message.
func (c *releaseCmd) releaseRecipients(ctx context.Context, s console.Streams) error {
	if len(c.IDs) != 1 || c.Restored {
		return console.UsageError{Text: "--recipient requires exactly one message ID and cannot be combined with --restored"}
	}
	return c.applyEach(s, string(api.ActionRelease), api.Selection{}, func(client *api.Client, id mail.MessageID) (int, error) {
		return client.ApplyAction(ctx, api.ActionRequest{Action: api.ActionRelease, ID: id, Recipients: c.Recipient, By: console.Whoami(), Reason: c.Why})
	})
}

type retryCmd struct{ actionArgs }

// Run makes the selected messages due for delivery now.
func (c *retryCmd) Run(ctx context.Context, s console.Streams) error {
	return c.apply(ctx, s, api.ActionRetry)
}

type removeCmd struct{ actionArgs }

// Run removes the selected messages from the queue without notifying their senders.
func (c *removeCmd) Run(ctx context.Context, s console.Streams) error {
	return c.apply(ctx, s, api.ActionRemove)
}

type bounceCmd struct{ actionArgs }

// Help implements kong.HelpProvider.
func (c *bounceCmd) Help() string {
	return "Each message is put on hold, and is bounced once any delivery attempt in progress has finished. The text of --reason is included in the bounce message."
}

// Run returns the selected messages to their senders.
func (c *bounceCmd) Run(ctx context.Context, s console.Streams) error {
	sel, err := c.parseSelection()
	if err != nil {
		return err
	}
	return c.applyEach(s, "bounce", sel, func(client *api.Client, id mail.MessageID) (int, error) {
		q := api.BounceRequest{ID: id, By: console.Whoami(), Reason: c.Why}
		if id == "" {
			q.Selection, q.All = sel, c.All
		}
		done, err := client.Bounce(ctx, q)
		for _, reason := range done.Skipped {
			fmt.Fprintln(s.Err, reason)
		}
		return done.Count, err
	})
}
