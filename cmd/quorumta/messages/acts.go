package messages

import (
	"context"
	"errors"
	"fmt"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// chosen are the messages that an act is done to, and why.
type chosen struct {
	console.Target
	selection
	IDs []string `arg:"" optional:"" name:"id" help:"Message IDs. You can instead select messages with flags such as --sender or --domain."`
	All bool     `help:"Apply to every message in the queue. Required unless you select messages by ID or with flags such as --sender."`
	Why string   `name:"reason" aliases:"why" help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// act does the act to the messages and says to how many.
func (c *chosen) act(ctx context.Context, s console.Streams, act api.Act) error {
	sel, err := c.choose()
	if err != nil {
		return err
	}
	return c.actOn(ctx, s, act, sel)
}

// actOn is act on the selection.
func (c *chosen) actOn(ctx context.Context, s console.Streams, act api.Act, sel api.Selection) error {
	name := string(act)
	if act == api.ActResume {
		name = string(api.ActRelease) // as the command is called
	}
	return c.each(s, name, sel, func(client *api.Client, id mail.MessageID) (int, error) {
		q := api.ActRequest{Act: act, ID: id, By: console.Whoami(), Why: c.Why}
		if id == "" {
			q.Selection, q.All = sel, c.All
		}
		return client.Act(ctx, q)
	})
}

// each calls act for each message that was named, or once without an id for the
// selection, and says to how many it was done. One that has left meanwhile keeps it from no other.
func (c *chosen) each(s console.Streams, name string, sel api.Selection, act func(*api.Client, mail.MessageID) (int, error)) error {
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
		total, err = act(client, "")
	}
	for _, id := range ids {
		n, failed := act(client, id)
		total += n
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", id, failed))
		}
	}
	if c.JSON {
		if e := console.PrintJSON(s.Out, api.Done{Count: total}); err == nil {
			err = e
		}
		return err
	}
	if err == nil || total > 0 || len(ids) > 1 {
		fmt.Fprintf(s.Out, "%s: %d messages\n", name, total)
	}
	return err
}

type holdCmd struct{ chosen }

// Run holds the messages.
func (c *holdCmd) Run(ctx context.Context, s console.Streams) error {
	return c.act(ctx, s, api.ActHold)
}

type releaseCmd struct {
	chosen
	Restored  bool     `help:"Resume delivery of mail that was paused by \"cluster restore\" or \"recover\". This applies to all such mail unless you select specific messages. It does not take messages off hold."`
	Recipient []string `help:"Release only this recipient from a hold placed by a policy rule. Requires exactly one message ID. Can be repeated." placeholder:"ADDRESS"`
}

// Run releases the messages.
func (c *releaseCmd) Run(ctx context.Context, s console.Streams) error {
	if len(c.Recipient) > 0 {
		return c.some(ctx, s)
	}
	if !c.Restored {
		return c.act(ctx, s, api.ActRelease)
	}
	sel, err := c.choose()
	if err != nil {
		return err
	}
	if len(c.IDs) > 0 {
		return c.actOn(ctx, s, api.ActResume, sel)
	}
	if sel != (api.Selection{}) {
		sel.Restored = true
		return c.actOn(ctx, s, api.ActResume, sel)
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

// some releases recipients of a message.
func (c *releaseCmd) some(ctx context.Context, s console.Streams) error {
	if len(c.IDs) != 1 || c.Restored {
		return console.UsageError{Text: "--recipient requires exactly one message ID and cannot be combined with --restored"}
	}
	return c.each(s, string(api.ActRelease), api.Selection{}, func(client *api.Client, id mail.MessageID) (int, error) {
		return client.Act(ctx, api.ActRequest{Act: api.ActRelease, ID: id, Recipients: c.Recipient, By: console.Whoami(), Why: c.Why})
	})
}

type retryCmd struct{ chosen }

// Run makes the messages due.
func (c *retryCmd) Run(ctx context.Context, s console.Streams) error {
	return c.act(ctx, s, api.ActRetry)
}

type removeCmd struct{ chosen }

// Run ends the messages.
func (c *removeCmd) Run(ctx context.Context, s console.Streams) error {
	return c.act(ctx, s, api.ActRemove)
}

type bounceCmd struct{ chosen }

// Help says what the sender reads.
func (c *bounceCmd) Help() string {
	return "Each message is put on hold, and is bounced once any delivery attempt in progress has finished. The text of --reason is included in the bounce message."
}

// Run returns the messages.
func (c *bounceCmd) Run(ctx context.Context, s console.Streams) error {
	sel, err := c.choose()
	if err != nil {
		return err
	}
	return c.each(s, "bounce", sel, func(client *api.Client, id mail.MessageID) (int, error) {
		q := api.BounceRequest{ID: id, By: console.Whoami(), Why: c.Why}
		if id == "" {
			q.Selection, q.All = sel, c.All
		}
		done, err := client.Bounce(ctx, q)
		for _, why := range done.Left {
			fmt.Fprintln(s.Err, why)
		}
		return done.Count, err
	})
}
