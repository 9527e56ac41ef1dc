package queuecmd

import (
	"context"
	"fmt"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
)

type rerouteCmd struct {
	actionArgs
	Host  []string `help:"Next hop to use: HOST, HOST:PORT, [IP]:PORT, or DOMAIN/mx to use the MX hosts of a domain. Repeat the flag to add fallback hosts." placeholder:"HOST"`
	TLS   string   `name:"tls" help:"TLS mode for these hosts: off, try, require or verify. Default: what the normal route requires, so that mail waits if the hosts do not meet it." enum:",off,try,require,verify" default:"" placeholder:"MODE"`
	Clear bool     `help:"Undo an earlier reroute and return to normal routing."`
}

// Run sets or clears the next-hop override of the selected messages.
func (c *rerouteCmd) Run(ctx context.Context, s cli.Streams) error {
	if (len(c.Host) > 0) == c.Clear {
		return cli.UsageError{Text: "specify either --host or --clear, but not both"}
	}
	if c.Clear && c.TLS != "" {
		return cli.UsageError{Text: "--tls requires --host"}
	}
	for _, h := range c.Host {
		if err := route.CheckHost(h); err != nil {
			return cli.UsageError{Text: fmt.Sprintf("--host %s: %v", h, err)}
		}
	}
	return c.run(s, "reroute", func(client *api.Client, id mail.MessageID, sel api.Selection) (api.Result, error) {
		return client.Change(ctx, api.ProcQueueReroute, api.RerouteRequest{
			ID: id, Selection: sel, All: c.All, DryRun: c.DryRun, Hosts: event.HostsWithTLSMode(c.Host, c.TLS), By: cli.CurrentUser(), Reason: c.Reason,
		})
	})
}

type editCmd struct {
	cli.Target
	ID      string   `arg:"" help:"Message ID."`
	Add     []string `help:"Add this recipient. Can be repeated." placeholder:"ADDRESS" sep:"none"`
	Drop    []string `help:"Remove this recipient without notifying the sender. Can be repeated." placeholder:"ADDRESS" sep:"none"`
	Replace []string `help:"Replace recipient OLD with NEW. Can be repeated." placeholder:"OLD=NEW" sep:"none"`
	DryRun  bool     `help:"Check the edit and show the message that would change, without changing anything."`
	Reason  string   `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run adds, removes or replaces recipients of a queued message.
func (c *editCmd) Run(ctx context.Context, s cli.Streams) error {
	id, err := mail.ParseMessageID(c.ID)
	if err != nil {
		return cli.UsageError{Text: fmt.Sprintf("%s: %v", c.ID, err)}
	}
	q := api.EditRequest{ID: id, Drop: c.Drop, Add: c.Add, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason}
	for _, text := range append(c.Drop, c.Add...) {
		if !isAddress(text) {
			return cli.UsageError{Text: text + " is not a valid email address; use the form user@domain"}
		}
	}
	for _, text := range c.Replace {
		r, ok := parseReplacement(text)
		if !ok {
			return cli.UsageError{Text: "--replace " + text + ": expected two email addresses in the form OLD=NEW"}
		}
		q.Replace = append(q.Replace, r)
	}
	if len(q.Drop)+len(q.Add)+len(q.Replace) == 0 {
		return cli.UsageError{Text: "nothing to change; use --add, --drop or --replace"}
	}
	if c.DryRun {
		args := actionArgs{Target: c.Target, IDs: []string{c.ID}, DryRun: true}
		return args.run(s, "edit", func(client *api.Client, _ mail.MessageID, _ api.Selection) (api.Result, error) {
			return client.Change(ctx, api.ProcQueueEdit, q)
		})
	}
	return cli.RunChange(ctx, &c.Target, s, "edit: "+string(id), func(client *api.Client, ctx context.Context) (api.Result, error) {
		done, err := client.Change(ctx, api.ProcQueueEdit, q)
		if err != nil {
			err = fmt.Errorf("%s: %w", id, err)
		}
		return done, err
	})
}

// parseReplacement parses OLD=NEW. Because a local part may contain "=", it splits at the first "=" that
// leaves a full address on both sides.
func parseReplacement(text string) (api.Replacement, bool) {
	for i, c := range text {
		if c == '=' && isAddress(text[:i]) && isAddress(text[i+1:]) {
			return api.Replacement{Old: text[:i], New: text[i+1:]}, true
		}
	}
	return api.Replacement{}, false
}

// isAddress reports whether text is a valid email address with a domain.
func isAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	return err == nil && a.Domain != "" && strings.Contains(text, "@")
}
