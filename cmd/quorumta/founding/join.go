package founding

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/cmd/quorumta/internal/admission"
	"quorumta/cmd/quorumta/internal/floating"
	"quorumta/internal/admin/token"
	"quorumta/internal/system/version"
	"quorumta/node/founding/setup"
	"quorumta/queue/event"
)

// joinTimeout limits how long the cluster may take to admit a node.
const joinTimeout = 2 * time.Minute

// join asks a running cluster to admit a new node and writes the node's files. Without --dir, it installs them
// as the local node and starts the service.
func (c *Command) join(ctx context.Context, s console.Streams) error {
	if c.Join == "" {
		return console.UsageError{Text: "--token requires --join HOST:PORT, the cluster port of an existing member"}
	}
	if _, _, err := net.SplitHostPort(c.Join); err != nil {
		return console.UsageError{Text: fmt.Sprintf("--join %s: expected HOST:PORT, the cluster port of an existing member (7900 by default)", c.Join)}
	}
	if c.Port < 1 || c.Port+300 > 65535 {
		return console.UsageError{Text: "--port must be between 1 and 65235, because the node's other ports follow it"}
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
	t, err := c.joinToken(ctx, s)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	n := setup.Newcomer{
		Cluster: c.Join, Token: t, Dir: c.Dir, Name: c.Name, Host: c.Host, Port: c.Port, Zone: zone, Witness: c.Witness, WantsCAKey: !c.WithoutCAKey,
		Version: version.String(), Level: event.Newest, Now: time.Now(), RequireFiles: !c.IgnoreMissingFiles, Certificate: certificate,
	}
	if c.keepalived != nil {
		n.Members = c.keepalived
	}
	a, joined, err := c.joinOnce(bounded, n)
	if err != nil {
		return explainJoinError(err)
	}
	if c.keepalived != nil {
		c.keepalived.AdoptRouterID(a.FloatingAddresses)
	} else {
		floating.WarnOfOmission(s.Err, a.FloatingAddresses, c.Dir == "")
	}
	warnOfGeneratedCertificate(s.Err, a.Config)
	warnOfMissingClientCAs(s.Err, a.Config)
	warnOfMissingKeys(ctx, s.Err, a.Config)
	if joined {
		c.warnIfRejected(ctx, s.Err, a.Config)
	}
	if c.Dir != "" {
		if _, err := c.certifyJoinedNode(ctx, s.Err, a.Config); err != nil {
			return err
		}
		return admission.Print(s, a, joined, c.JSON)
	}
	if joined && !c.JSON {
		fmt.Fprintf(s.Out, "%s is a member of cluster %s now; it has %d members\n", a.Node, a.Cluster, len(a.Members))
		admission.WarnOfSingleCopy(s.Err, a)
	}
	changed, err := c.startServices(ctx, s, a.Config, joined)
	if err != nil {
		return err
	}
	certified, err := c.certifyJoinedNode(ctx, s.Err, a.Config)
	if err != nil || !c.JSON {
		return err
	}
	return admission.Print(s, a, changed || certified, true)
}

// joinToken returns the token from --token or standard input.
func (c *Command) joinToken(ctx context.Context, s console.Streams) (t token.Token, err error) {
	text, source := c.Token, "--token"
	if text == "" {
		source = "the join token"
		if text, err = console.ReadSecret(ctx, s.Err, "Join token (from quorumta cluster token)"); err != nil {
			return t, err
		}
	}
	if text = strings.TrimSpace(text); text == "" {
		return t, console.UsageError{Text: "--join needs a token; run quorumta cluster token on a member of the cluster, and enter the result or pass it with --token"}
	}
	if t, err = token.Parse(text); err != nil {
		return t, console.UsageError{Text: source + ": " + err.Error()}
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

// joinOnce adds the node to the cluster. With --ensure, it verifies an existing node instead, without using the
// token.
func (c *Command) joinOnce(ctx context.Context, n setup.Newcomer) (a *setup.Admission, joined bool, err error) {
	existing := filepath.Join(settingsDir, configFile)
	if c.Dir != "" {
		existing = filepath.Join(c.Dir, c.Name, configFile)
	}
	switch {
	case c.Ensure && c.Dir != "" && c.Name == "":
		return nil, false, console.UsageError{Text: "--ensure with --join and --dir requires --name, which identifies the node's directory"}
	case c.Ensure && setup.Vacant(existing) != nil:
		a, err = n.Verify(existing)
		return a, false, err
	case c.Dir == "":
		n.Certificate = c.coverFloatingAddresses(n.Certificate, nil)
		a, err = joinLocalNode(ctx, n)
	default:
		a, err = n.Join(ctx)
	}
	return a, true, err
}
