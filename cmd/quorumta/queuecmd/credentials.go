package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
	"quorumta/security/credential"
)

// credentialCommands holds the subcommands of "quorumta app credential".
type credentialCommands struct {
	Add    credentialAddCmd    `cmd:"" help:"Add a credential, and print its secret. It works at once on all nodes, as an API key and as the SMTP password for the application's name." example:"quorumta app credential add billing --for 1y"`
	List   credentialListCmd   `cmd:"" help:"List the credentials that you may see, with their creator, expiry and last use." example:"quorumta app credential list billing"`
	Revoke credentialRevokeCmd `cmd:"" help:"Revoke a credential on all nodes, also in open sessions. If it was used in the last hour, the command asks first." example:"quorumta app credential revoke k7w2mq5xj3ra"`
}

type credentialAddCmd struct {
	cli.Target
	Name   string `arg:"" help:"Application, which must have an entry in the configuration."`
	For    string `help:"Validity period, such as 90d or 1y. Default: until it is revoked." placeholder:"DURATION"`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Validate rejects an empty --for, which would add a credential that never expires.
func (*credentialAddCmd) Validate(k *kong.Context) error { return cli.RejectEmpty(k, "for") }

// Run adds a credential, and prints its ID and secret.
func (c *credentialAddCmd) Run(ctx context.Context, s cli.Streams) error {
	q := api.CredentialAddRequest{Application: c.Name, By: cli.CurrentUser(), Reason: c.Reason}
	if c.For != "" {
		lifetime, err := cli.ParseLifetime(c.For)
		if err != nil {
			return err
		}
		q.LifetimeSeconds = api.LifetimeSeconds(lifetime)
	}
	return cli.RunQuery(ctx, &c.Target, s, cli.Request(api.ProcCredentialAdd, q), func(added *api.CredentialChange) error {
		w := cli.NewTable(s.Out, 0)
		fmt.Fprintf(w, "ID:\t%s\nSMTP user:\t%s\nsecret:\t%s\nexpires:\t%s\n", added.ID, added.Application, added.Secret, formatExpiry(&added.Credential))
		defer fmt.Fprintln(s.Err, "save the secret now, because the cluster stores only its hash; it is both the SMTP password and the API key")
		return w.Flush()
	})
}

type credentialListCmd struct {
	cli.Target
	Name string `arg:"" optional:"" help:"Application. Default: all that you may see."`
}

// Run prints one line for each credential.
func (c *credentialListCmd) Run(ctx context.Context, s cli.Streams) error {
	query := cli.Request(api.ProcCredentialList, api.CredentialListRequest{Application: c.Name})
	stale := func(list *api.CredentialList) []uint16 { return list.Stale }
	return cli.RunShardQuery(ctx, &c.Target, s, query, stale, func(list *api.CredentialList) error {
		w := cli.NewTable(s.Out, 0)
		fmt.Fprintln(w, "ID\tAPPLICATION\tSTATE\tCREATOR\tCREATED\tEXPIRES\tLAST USE\tFROM")
		for i := range list.Credentials {
			x := &list.Credentials[i]
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", x.ID, x.Application, x.State, mail.Printable(x.Creator),
				x.Created.UTC().Format(time.RFC3339), formatExpiry(x), formatLastUse(list, x), cmp.Or(x.LastAddress, "-"))
		}
		if list.UseUnknown {
			defer fmt.Fprintln(s.Err, "warning: a credential may have been used later than shown, because a node has not responded")
		}
		return w.Flush()
	})
}

// formatExpiry returns when a credential expires.
func formatExpiry(c *api.Credential) string {
	if c.Expires == nil {
		return "never"
	}
	return c.Expires.UTC().Format(time.RFC3339)
}

// formatLastUse returns when one of a list's credentials was last used.
func formatLastUse(list *api.CredentialList, c *api.Credential) string {
	switch {
	case c.LastUsed != nil:
		return c.LastUsed.UTC().Format(time.RFC3339)
	case list.UseUnknown:
		return unknownFigure
	}
	return "never"
}

// describeCredentials returns a line for each credential in a list, which may be nil.
func describeCredentials(list *api.CredentialList) (lines []string) {
	if list == nil {
		return nil
	}
	for i := range list.Credentials {
		c := &list.Credentials[i]
		lines = append(lines, fmt.Sprintf("%s (%s), expires %s, last used %s", c.ID, c.State, formatExpiry(c), formatLastUse(list, c)))
	}
	return lines
}

type credentialRevokeCmd struct {
	cli.Target
	ID     string `arg:"" name:"id" help:"ID of the credential, as \"app credential list\" shows it."`
	Force  bool   `help:"Do not ask, even if the credential was used in the last hour." aliases:"yes"`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run revokes a credential.
func (c *credentialRevokeCmd) Run(ctx context.Context, s cli.Streams) error {
	if ref, ok := credential.ParseSecret(c.ID); ok { // a leaked secret may be all that the operator has
		c.ID = ref.ID
	}
	if !credential.IsID(c.ID) {
		return cli.UsageError{Text: "the argument is not the ID of a credential; quorumta app credential list shows the IDs"}
	}
	revoke := func(client *api.Client, ctx context.Context) (*api.CredentialChange, error) {
		if err := c.askIfInUse(ctx, client, s); err != nil {
			return nil, err
		}
		return client.Call(ctx, api.ProcCredentialRevoke, api.CredentialRevokeRequest{ID: c.ID, By: cli.CurrentUser(), Reason: c.Reason})
	}
	return cli.RunQuery(ctx, &c.Target, s, revoke, func(revoked *api.CredentialChange) error {
		_, err := fmt.Fprintf(s.Out, "revoked credential %s of %s\n", revoked.ID, revoked.Application)
		for _, warning := range revoked.Warnings {
			fmt.Fprintln(s.Err, "warning:", warning)
		}
		return err
	})
}

// askIfInUse returns an error if the credential may be in use, unless the operator agrees to revoke it.
func (c *credentialRevokeCmd) askIfInUse(ctx context.Context, client *api.Client, s cli.Streams) error {
	if c.Force {
		return nil
	}
	list, err := client.Call(ctx, api.ProcCredentialList, api.CredentialListRequest{})
	if err != nil {
		return err
	}
	found := list.Find(c.ID)
	if found == nil { // the node explains why
		return nil
	}
	risk := list.RevocationRisk(found, time.Now())
	if risk == "" {
		return nil
	}
	agreed, err := cli.Confirm(ctx, s.Err, "Credential "+c.ID+" belongs to "+found.Application+", and "+risk+". Revoke it anyway?")
	if err == nil && !agreed {
		return errors.New("the credential was not revoked; add --force to revoke it without a question")
	}
	return err
}
