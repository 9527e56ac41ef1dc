// Package cli provides what all commands share: output streams, the flags that select a node, time flags, exit
// statuses and help.
//
// The help, the man pages and the completion scripts for bash, zsh and fish are derived from the command definitions.
package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/textfile"
)

// Target holds the flags that select the node to connect to and the output format.
type Target struct {
	Config      string `help:"Configuration file of a local node; the command connects to that node's admin socket. Default: /etc/quorumta/quorumta.yaml." type:"existingfile" xor:"target"`
	Admin       string `help:"Connect to a node's admin port (7980 by default) at this address instead of the local admin socket." xor:"target" placeholder:"HOST:PORT"`
	Credentials string `help:"Directory with the credentials for --admin. It must contain ca.pem and either a client certificate (admin.pem and admin.key) or an access token (a file named token)." default:"/etc/quorumta/admin" placeholder:"DIR"`
	JSON        bool   `help:"Print the output as JSON." name:"json"`
}

// TokenFile is the name of the file in a credentials directory that holds an access token. It takes precedence
// over a client certificate.
const TokenFile = "token"

// DefaultConfig is used if neither --config nor --admin is given.
const DefaultConfig = "/etc/quorumta/quorumta.yaml"

// Dial returns an admin API client for the admin port given by --admin, or otherwise for the admin socket
// named in the configuration file.
func (t *Target) Dial() (*api.Client, error) {
	if t.Admin != "" {
		return t.dialTLS()
	}
	path := t.Config
	if path == "" {
		path = DefaultConfig
		if _, err := os.Stat(path); err != nil {
			return nil, UsageError{"no node specified; use --config FILE or --admin HOST:PORT, or create " + DefaultConfig}
		}
	}
	node, err := config.Locate(path)
	if err != nil {
		return nil, err
	}
	if node.Socket == "" {
		return nil, fmt.Errorf("%s does not set admin.socket; use --admin HOST:PORT to connect to the admin port", path)
	}
	return api.DialSocket(node.Socket), nil
}

// dialTLS returns a client for the admin port that authenticates with the token or client certificate in the
// credentials directory.
func (t *Target) dialTLS() (*api.Client, error) {
	if text, err := textfile.Read(filepath.Join(t.Credentials, TokenFile)); err == nil {
		return t.dialToken(strings.TrimSpace(string(text)))
	}
	pair, err := textfile.LoadKeyPair(filepath.Join(t.Credentials, "admin.pem"), filepath.Join(t.Credentials, "admin.key"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the admin certificate: %w; set --credentials to the admin directory that quorumta init created", err)
	}
	roots, err := textfile.LoadRoots(filepath.Join(t.Credentials, "ca.pem"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA certificate from the --credentials directory: %w", err)
	}
	return api.DialTLS(adminAddress(t.Admin), &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: roots,
	}), nil
}

// adminAddress returns the value of --admin as HOST:PORT. The port is optional, and any host may be in brackets.
func adminAddress(text string) string {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.Trim(text, "[]")
	}
	return net.JoinHostPort(host, cmp.Or(port, "7980"))
}

// dialToken returns a client for the admin port that authenticates with a bearer token.
func (t *Target) dialToken(token string) (*api.Client, error) {
	roots, err := textfile.LoadRoots(filepath.Join(t.Credentials, "ca.pem"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA certificate from the --credentials directory: %w", err)
	}
	client := api.DialTLS(adminAddress(t.Admin), &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots})
	client.SetBearerToken(token)
	return client, nil
}

// RunQuery connects to the target node and calls request. It prints the response as JSON if --json is set, and
// passes it to printText otherwise.
func RunQuery[A any](ctx context.Context, t *Target, s Streams, request func(*api.Client, context.Context) (A, error), printText func(A) error) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	response, err := request(client, ctx)
	if err != nil {
		return err
	}
	if t.JSON {
		return PrintJSON(s.Out, response)
	}
	return printText(response)
}

// Request returns a request for RunQuery that calls a procedure.
func Request[Q, A any](p api.Procedure[Q, A], q Q) func(*api.Client, context.Context) (*A, error) {
	return func(client *api.Client, ctx context.Context) (*A, error) { return client.Call(ctx, p, q) }
}

// PrintJSON writes v to w as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// CurrentUser returns the user name to record in the audit log. It prefers SUDO_USER to the current user.
func CurrentUser() string {
	if u := os.Getenv("SUDO_USER"); u != "" {
		return u
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return "unknown"
}
