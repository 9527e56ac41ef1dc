package testcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

// followInterval is the pause between two queries about the test message.
const followInterval = 500 * time.Millisecond

// deliveryCmd implements "quorumta test delivery".
type deliveryCmd struct {
	Address  string        `arg:"" help:"Recipient address."`
	Sender   string        `help:"Envelope sender, or '<>' for the null sender. Default: next_hop_check.sender, or else the postmaster." placeholder:"ADDRESS"`
	Client   string        `help:"Route and sign the message as if it came from this IP address." placeholder:"IP"`
	Login    string        `help:"Route and sign the message as if this user had submitted it."`
	Listener string        `help:"Route and sign the message as if this listener had received it."`
	App      string        `help:"Route and sign the message as if it belonged to this application." placeholder:"NAME"`
	Send     bool          `help:"Also queue one test message, and follow it to its result."`
	Wait     time.Duration `help:"Maximum time to follow the message of --send." default:"1m"`
	cli.Target
}

// Validate rejects malformed values before any node is asked.
func (c *deliveryCmd) Validate() error {
	if _, err := mail.ParseAddress(c.Address); err != nil {
		return fmt.Errorf("%q is not a valid email address; use the form user@domain", c.Address)
	}
	if _, err := mail.ParseAddress(c.Sender); err != nil && c.Sender != "<>" {
		return fmt.Errorf("--sender %q is not a valid email address; use the form user@domain", c.Sender)
	}
	if _, err := netip.ParseAddr(c.Client); err != nil && c.Client != "" {
		return fmt.Errorf("--client %q is not a valid IP address", c.Client)
	}
	if c.Wait <= 0 {
		return errors.New("--wait must be positive")
	}
	return nil
}

// Run runs the test and prints its result.
func (c *deliveryCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	report, err := client.Call(ctx, api.ProcDeliveryTest, api.DeliveryTestRequest{
		Address: c.Address, Sender: c.Sender, Client: c.Client, Login: c.Login, Listener: c.Listener, Application: c.App, Send: c.Send, By: cli.CurrentUser(),
	})
	if errors.Is(err, api.ErrUnreachable) {
		return errutil.Mark(err, api.ErrNoQuorum)
	}
	if err != nil {
		return err
	}
	text := s.Out
	if c.JSON {
		text = io.Discard
	}
	if _, err := io.WriteString(text, formatDeliveryTest(report)); err != nil {
		return err
	}
	if m := report.Message; m != nil {
		if m.ID != "" {
			c.follow(ctx, client, m, text)
		}
		fmt.Fprintln(text, mail.Printable(summarizeMessage(m)))
		report.Result = resultWithMessage(report)
	}
	if c.JSON {
		if err := cli.PrintJSON(s.Out, report); err != nil {
			return err
		}
	}
	switch report.Result {
	case api.TestOK:
		return nil
	case api.TestFailed:
		return cli.Exit(cli.ExitFailed)
	}
	return cli.Exit(cli.ExitNoQuorum)
}

// follow updates m and prints its events until it is complete or the wait has ended. It outlasts errors, because the
// message's shard may be failing over.
func (c *deliveryCmd) follow(ctx context.Context, client *api.Client, m *api.TestMessage, w io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	fmt.Fprintf(w, "\nQueued the test message %s.\n", m.ID)
	for ctx.Err() == nil {
		shown, err := client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: m.ID})
		if err != nil && ctx.Err() == nil {
			m.Error = "cannot follow the test message: " + err.Error()
		}
		if err == nil && len(shown.History) >= len(m.History) {
			for _, e := range shown.History[len(m.History):] {
				fmt.Fprintln(w, formatEvent(e))
			}
			m.Error = ""
			m.History = shown.History
			m.Recipients = shown.Recipients
			if shown.Message == nil {
				m.Result = finalResult(m.Recipients)
				return
			}
		}
		select {
		case <-time.After(followInterval):
		case <-ctx.Done():
		}
	}
}

// finalResult returns the result of a completed message. An alias that discards it does not count as a delivery.
func finalResult(recipients []api.RecipientState) api.TestResult {
	result := api.TestFailed
	for _, r := range recipients {
		switch r.State {
		case "delivered":
			result = api.TestOK
		case "expanded", "sandboxed": // the alias's targets or the sandbox's mailbox decide the result
		default:
			return api.TestFailed
		}
	}
	return result
}

// resultWithMessage returns the overall result of a test that has sent a message. The message settles a result that
// was unknown on a single node. In a cluster, it says nothing about the nodes that have not delivered it.
func resultWithMessage(r *api.DeliveryTest) api.TestResult {
	if r.Result == api.TestUnknown && len(r.Nodes) == 1 && r.Nodes[0].Error == "" {
		return r.Message.Result
	}
	return r.Result.And(r.Message.Result)
}
