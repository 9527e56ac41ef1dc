package initcmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/internal/formatversion"
	"quorumta/internal/version"
	"quorumta/node/setup"
)

// joinTimeout limits how long the cluster may take to admit a node.
const joinTimeout = 2 * time.Minute

// join asks a running cluster to admit a new node and writes the node's files. Without --dir, it installs them
// as the local node and starts the service.
func (c *Command) join(ctx context.Context, s cli.Streams) error {
	if c.Join == "" {
		return cli.UsageError{Text: "--token requires --join HOST:PORT, the cluster port of an existing member"}
	}
	if _, _, err := net.SplitHostPort(c.Join); err != nil {
		return cli.UsageError{Text: fmt.Sprintf("--join %s: expected HOST:PORT, the cluster port of an existing member (7900 by default)", c.Join)}
	}
	// The node's highest port, for metrics, is PORT+300.
	if c.Port < 1 || c.Port+300 > 65535 {
		return cli.UsageError{Text: "--port must be between 1 and 65235, because the node's other ports follow it"}
	}
	if c.Smarthost+c.Postmaster != "" || len(c.Trust) > 0 {
		fmt.Fprintln(s.Err, "warning: --smarthost, --postmaster and --trust have no effect with --join, because the node copies the cluster's settings")
	}
	zone, err := singleNodeZone(c.Zone)
	if err != nil {
		return err
	}
	certificate, err := c.mailCertificate(s.Err)
	if err != nil {
		return err
	}
	token, err := c.joinToken(ctx, s)
	if err != nil {
		return err
	}
	joinCtx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	options := setup.JoinOptions{
		Cluster: c.Join, Token: token, Dir: c.Dir, Name: c.Name, Host: c.Host, Port: c.Port, Zone: zone, Witness: c.Witness, WantsCAKey: !c.WithoutCAKey,
		Version: version.String(), FormatVersion: formatversion.Newest, Now: time.Now(), RequireFiles: !c.IgnoreMissingFiles, Certificate: certificate,
	}
	if c.keepalived != nil {
		options.Members = c.keepalived
	}
	admission, joined, err := c.joinOrVerify(joinCtx, options)
	if err != nil {
		return explainJoinError(err)
	}
	if c.keepalived != nil {
		c.keepalived.AdoptRouterID(admission.FloatingAddresses)
	} else {
		floatingcmd.WarnOfMissingAddress(s.Err, admission.FloatingAddresses, c.Dir == "")
	}
	warnOfGeneratedCertificate(s.Err, admission.Config)
	warnOfMissingClientCAs(s.Err, admission.Config)
	warnOfMissingKeys(ctx, s.Err, admission.Config)
	if joined {
		c.warnIfRejected(ctx, s.Err, admission.Config)
	}
	if c.Dir != "" {
		if _, err := c.certifyJoinedNode(ctx, s.Err, admission.Config); err != nil {
			return err
		}
		return cli.PrintJoinResult(s, admission, joined, c.JSON)
	}
	if joined && !c.JSON {
		fmt.Fprintf(s.Out, "%s is a member of cluster %s now; it has %d members\n", admission.Node, admission.Cluster, len(admission.Members))
		cli.WarnAfterJoin(s.Err, admission)
	}
	changed, err := c.startServices(ctx, s, admission.Config, joined)
	if err != nil {
		return err
	}
	certified, err := c.certifyJoinedNode(ctx, s.Err, admission.Config)
	if err != nil || !c.JSON {
		return err
	}
	return cli.PrintJoinResult(s, admission, changed || certified, true)
}

// joinToken returns the token from --token or standard input.
func (c *Command) joinToken(ctx context.Context, s cli.Streams) (t api.JoinToken, err error) {
	text := c.Token
	source := "--token"
	if text == "" {
		source = "the join token"
		text, err = cli.ReadSecret(ctx, s.Err, "Join token (from quorumta cluster token)")
		if err != nil {
			return t, err
		}
	}
	text = strings.TrimSpace(text)
	if text == "" {
		return t, cli.UsageError{Text: "--join needs a token; run quorumta cluster token on a member of the cluster, and enter the result or pass it with --token"}
	}
	t, err = api.ParseJoinToken(text)
	if err != nil {
		return t, cli.UsageError{Text: source + ": " + err.Error()}
	}
	return t, nil
}

// explainJoinError adds advice to the errors that result from joining through the wrong port.
func explainJoinError(err error) error {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if _, network := errors.AsType[*net.OpError](err); network || notTLS {
		return fmt.Errorf("%w; --join needs the cluster port of a running member (cluster.listen, 7900 by default), not its admin or SMTP port", err)
	}
	return err
}

// joinOrVerify adds the node to the cluster. With --ensure, it verifies an existing node instead, without using the
// token. joined is set only if this call has added the node.
func (c *Command) joinOrVerify(ctx context.Context, n setup.JoinOptions) (a *setup.Admission, joined bool, err error) {
	existing := filepath.Join(settingsDir, configFile)
	if c.Dir != "" {
		existing = filepath.Join(c.Dir, c.Name, configFile)
	}
	switch {
	case c.Ensure && c.Dir != "" && c.Name == "":
		return nil, false, cli.UsageError{Text: "--ensure with --join and --dir requires --name, which identifies the node's directory"}
	// RequireAbsent fails if the configuration exists.
	case c.Ensure && setup.RequireAbsent(existing) != nil:
		a, err = n.Verify(existing)
		return a, false, err
	case c.Dir == "":
		n.Certificate = c.coverFloatingAddresses(n.Certificate, nil)
		a, err = joinLocalNode(ctx, n)
	default:
		a, err = n.Join(ctx)
	}
	return a, err == nil, err
}
