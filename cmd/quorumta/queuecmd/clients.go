package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// ClientsCommand is the command line of "quorumta clients".
type ClientsCommand struct {
	cli.Target
	Since        string   `help:"Use only the mail received since this time: an age (2h, 3d), a weekday (wed) or a date (2026-12-16). Default: the whole history." placeholder:"TIME"`
	Listener     []string `help:"List and restrict only the clients of this listener. Can be repeated." placeholder:"NAME"`
	Network      []string `help:"List and restrict only the clients in this network, such as 10.0.0.0/8. Can be repeated." placeholder:"CIDR"`
	MaxSenders   int      `help:"If a client uses more senders than this in one domain, list and allow the whole domain." default:"100" placeholder:"N"`
	Applications bool     `help:"Print entries for the applications section, for the clients that have relayed and have none yet, and name the rules to remove and the trusted networks, logins and keys that would lose access. Clients with the same senders share an entry." aliases:"entries"`
	Rules        bool     `help:"Print rules for the start of policy.rcpt that reject all other clients, and all other senders of these clients. A client is identified by its API key or login, or else its certificate, or else its IP address. It must use TLS if it always has."`
	DryRun       bool     `help:"With --rules: set dry_run, so that the rules only log what they would reject."`
}

// Validate rejects empty selections and conflicting flags.
func (c *ClientsCommand) Validate(k *kong.Context) error {
	switch {
	case c.Rules && c.JSON:
		return errors.New("--rules prints YAML and cannot be combined with --json")
	case c.Applications && (c.Rules || c.JSON):
		return errors.New("--applications prints YAML and cannot be combined with --rules or --json")
	case c.DryRun && !c.Rules:
		return errors.New("--dry-run requires --rules")
	}
	return cli.RejectEmpty(k, "since", "listener", "network")
}

// Run prints the clients, their entries or their rules. The notes on the history go to standard error.
func (c *ClientsCommand) Run(ctx context.Context, s cli.Streams) error {
	since, _, err := cli.ParseTimeRange(c.Since, "", time.Now())
	if err != nil {
		return err
	}
	selected, err := stats.NewClientSelection(c.Listener, c.Network)
	if err != nil {
		return cli.UsageError{Text: "--network: " + err.Error()}
	}
	if c.MaxSenders < 1 {
		return cli.UsageError{Text: "--max-senders must be at least 1"}
	}
	request := cli.Request(api.ProcClientList, api.ClientsRequest{
		Since: since, Listeners: c.Listener, Networks: c.Network, MaxSenders: c.MaxSenders, Relay: c.Applications,
	})
	return cli.RunQuery(ctx, &c.Target, s, request, func(list *api.ClientList) (err error) {
		notes := list.DescribeCoverage(time.Local)
		switch {
		case c.Applications:
			var advice []string
			advice, err = writeApplications(s.Out, list, selected)
			notes = append(notes, advice...)
		case c.Rules:
			rules := clientRuleSet{list: list, selected: selected, dryRun: c.DryRun}
			err = rules.write(s.Out)
			if err == nil {
				notes = append(notes, rules.warnings()...)
			}
		default:
			err = printClientTable(s.Out, list.Clients)
		}
		for _, note := range notes {
			fmt.Fprintln(s.Err, mail.Printable(note))
		}
		return err
	})
}

// printClientTable prints one row for each client.
func printClientTable(out io.Writer, list []api.MailClient) error {
	if len(list) == 0 {
		return nil
	}
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, "CLIENT\tNAME\tLOGIN\tTLS\tMESSAGES\tRECIPIENTS\tLAST USE\tAPPLICATION\tSENDERS")
	for i := range list {
		c := &list[i]
		login := cmp.Or(c.Credential(), "-")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\n",
			cmp.Or(c.Address, "local"), mail.Printable(clientDisplayName(c)), mail.Printable(login), c.TLSUse(),
			c.Messages, c.Recipients, c.Last.Local().Format("2006-01-02 15:04"),
			mail.Printable(cmp.Or(c.Owner, "-")), mail.Printable(summarizeSenders(c.Senders)))
	}
	return w.Flush()
}

// clientDisplayName returns the client's DNS name or, marked as such, the unverified name from its greeting.
func clientDisplayName(c *api.MailClient) string {
	if c.Name == "" && c.Helo != "" {
		return fmt.Sprintf("HELO %.60s", c.Helo)
	}
	return cmp.Or(c.Name, "-")
}

// summarizeSenders names the first senders and counts the others.
func summarizeSenders(senders []api.ClientSender) string {
	const maxNamed = 5
	var names []string
	for _, s := range senders[:min(len(senders), maxNamed)] {
		names = append(names, s.String())
	}
	if len(senders) > maxNamed {
		return fmt.Sprintf("%s and %d more (see --json)", strings.Join(names, ", "), len(senders)-maxNamed)
	}
	return strings.Join(names, ", ")
}
