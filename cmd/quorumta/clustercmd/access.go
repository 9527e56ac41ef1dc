package clustercmd

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

type accessCmd struct {
	List   accessListCmd `cmd:"" help:"List all certificates, tokens, logins, API keys, application credentials and web users, with what each may do and its last use." example:"quorumta cluster access list --csv"`
	Revoke revokeCmd     `cmd:"" help:"Revoke the certificates, tokens, web UI logins and sessions of a name, and list the access that remains." example:"quorumta cluster access revoke ann"`
	Allow  allowCmd      `cmd:"" help:"Let a revoked name log in to the web UI again. Its old certificates, tokens and sessions stay invalid." example:"quorumta cluster access allow ann"`
}

// describeApplicationLimit returns the words that follow the role of a grant that is limited to applications, or "".
func describeApplicationLimit(a *api.Access) string {
	if len(a.Applications) == 0 {
		return ""
	}
	text := " for " + strings.Join(a.Applications, ", ")
	if len(a.Allow) > 0 {
		text += " with " + strings.Join(a.Allow, " and ")
	}
	return text
}

type revokeCmd struct {
	cli.Target
	Name string `arg:"" help:"Name in a certificate or token, or the name under which a user logs in to the web UI. For the certificate created by \"quorumta init\", the name is \"admin\"."`
	cli.EnsureFlag
}

// Run revokes the access of a name.
func (c *revokeCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, c.Name+
		": access revoked and open connections closed", func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcAccessRevoke, api.RevokeRequest{Name: c.Name, Ensure: c.Ensure, By: cli.CurrentUser()})
	})
}

type allowCmd struct {
	cli.Target
	Name string `arg:"" help:"Name that was revoked."`
	cli.EnsureFlag
}

// Run lets a revoked name log in to the web UI again.
func (c *allowCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, c.Name+": may log in to the web UI again", func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcAccessAllow, api.AllowRequest{Name: c.Name, Ensure: c.Ensure, By: cli.CurrentUser()})
	})
}

type certificateCmd struct {
	Renew   renewCmd   `cmd:"" help:"Renew node certificates without downtime. Nodes also renew them automatically a month before they expire." example:"quorumta cluster certificate renew n2"`
	Issue   issueCmd   `cmd:"" help:"Issue a client certificate for an administrator and write it to a directory." example:"quorumta cluster certificate issue ann --role operator --dir ann --for 90d"`
	Rotate  rotateCmd  `cmd:"" help:"Replace the cluster CA without downtime and stop trusting the old one." example:"quorumta cluster certificate rotate --dir new-admin"`
	Install installCmd `cmd:"" help:"After a CA rotation, replace the node's certificate files with the new certificates." example:"quorumta cluster certificate install --config /etc/quorumta/quorumta.yaml"`
}

// applicationLimit holds the flags that limit a grant. Commands embed a pointer to it, because a slice would make
// the exported structs that contain them incomparable.
type applicationLimit struct {
	App   []string `help:"Limit a viewer or operator to the mail of this application, such as billing or login:NAME. Repeat for several. Default: all mail and the cluster." sep:"none" aliases:"application" placeholder:"APPLICATION"`
	Allow []string `help:"With --role operator and --app: also permit new-recipients (send messages to any address, which discloses their content), release-quarantine (deliver mail that a policy rule holds) or credentials (add credentials for the applications). Repeat for several." placeholder:"PRIVILEGE"`
}

type issueCmd struct {
	cli.Target
	Name   string            `arg:"" help:"Name of the administrator, as it will appear in the audit log."`
	Role   string            `help:"Role to grant: viewer (read-only), operator (also manages the queue) or admin (full access)." required:"" enum:"viewer,operator,admin"`
	Limit  *applicationLimit `embed:""`
	Dir    string            `help:"Directory to create for the certificate and key. To use them, pass this directory to --credentials." required:""`
	For    string            `help:"Validity period of the certificate, such as 30d." default:"365d" placeholder:"DURATION"`
	Ensure bool              `help:"Succeed without a change if --dir has a valid certificate with this name, role and applications. Any other content is an error."`
}

// Run generates a private key locally, asks the cluster to issue a certificate for it, and writes both to the
// directory.
func (c *issueCmd) Run(ctx context.Context, s cli.Streams) error {
	lifetime, err := cli.ParseLifetime(c.For)
	if err != nil {
		return err
	}
	q := api.AccessRequest{
		Name: c.Name, Role: api.StoredRole(c.Role), Applications: c.Limit.App, Allow: c.Limit.Allow,
		LifetimeSeconds: api.LifetimeSeconds(lifetime), By: cli.CurrentUser(),
	}
	if c.Ensure && exists(c.Dir) {
		return verifyGrant(ctx, &c.Target, s, c.Dir, kindCertificate, q)
	}
	var key *ecdsa.PrivateKey
	key, q.Key, err = newKey(c.Dir)
	if err != nil {
		return err
	}
	send := func(client *api.Client, ctx context.Context) (grantResult, error) {
		a, err := client.Call(ctx, api.ProcAccessGrant, q)
		if err == nil {
			err = writeCredentials(c.Dir, a, key)
		}
		return grantResult{a, cli.ResultIfChanged(true)}, err
	}
	return cli.RunChangeQuery(ctx, &c.Target, s, send, func(a grantResult) error {
		_, err := fmt.Fprintln(s.Out, describeGrant(a.Access, time.DateOnly)+credentialsAdvice, c.Dir)
		return err
	})
}

// grantResult is the JSON output of the commands that grant access.
type grantResult struct {
	*api.Access
	cli.ChangeResult
}

// credentialsAdvice is followed by the name of a credentials directory.
const credentialsAdvice = "; add these flags to commands: --admin HOST:PORT --credentials"

// describeGrant says who has which role, and until when. layout formats that time.
func describeGrant(a *api.Access, layout string) string {
	return fmt.Sprintf("%s has the %s role%s until %s", a.Name, api.RoleName(a.Role), describeApplicationLimit(a), a.Expires.Format(layout))
}
