// Package console is what the commands have in common: where they print, which
// node they ask, and the statuses they end with.
package console

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
)

// Target is which node a command asks, and in what form it prints.
type Target struct {
	Config      string `help:"Configuration file of a local node; the command connects to that node's admin socket. Default: /etc/quorumta/quorumta.yaml." type:"existingfile" xor:"target"`
	Admin       string `help:"Connect to a node's admin port at this address instead of the local admin socket." xor:"target" placeholder:"HOST:PORT"`
	Credentials string `help:"Directory with the credentials for --admin. It must contain ca.pem and either a client certificate (admin.pem and admin.key) or an access token (a file named token)." default:"/etc/quorumta/admin" placeholder:"DIR"`
	JSON        bool   `help:"Print the output as JSON." name:"json"`
}

// TokenFile is the file of a folder of credentials that has a token, in the place of a
// certificate.
const TokenFile = "token"

// defaultConfig is asked where neither --config nor --admin is given.
const defaultConfig = "/etc/quorumta/quorumta.yaml"

// Dial makes the client.
func (t *Target) Dial() (*api.Client, error) {
	if t.Admin != "" {
		return t.dialTLS()
	}
	path := t.Config
	if path == "" {
		path = defaultConfig
		if _, err := os.Stat(path); err != nil {
			return nil, UsageError{"no node specified; use --config FILE or --admin HOST:PORT, or create " + defaultConfig}
		}
	}
	f, err := config.LoadAny(path, "")
	if err != nil {
		return nil, err
	}
	if f.Admin.Socket == "" {
		return nil, fmt.Errorf("%s does not set admin.socket; use --admin HOST:PORT to connect to the admin port", path)
	}
	return api.DialSocket(f.Admin.Socket), nil
}

func (t *Target) dialTLS() (*api.Client, error) {
	if text, err := textfile.Read(filepath.Join(t.Credentials, TokenFile)); err == nil {
		return t.dialToken(strings.TrimSpace(string(text)))
	}
	pair, err := textfile.KeyPair(filepath.Join(t.Credentials, "admin.pem"), filepath.Join(t.Credentials, "admin.key"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the admin certificate: %w; set --credentials to the admin directory that quorumta init created", err)
	}
	roots, err := textfile.Roots(filepath.Join(t.Credentials, "ca.pem"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA certificate from the --credentials directory: %w", err)
	}
	return api.DialTLS(t.Admin, &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: roots,
	}), nil
}

// dialToken makes a client that shows a token.
func (t *Target) dialToken(token string) (*api.Client, error) {
	roots, err := textfile.Roots(filepath.Join(t.Credentials, "ca.pem"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA certificate from the --credentials directory: %w", err)
	}
	client := api.DialTLS(t.Admin, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots})
	client.Bearer(token)
	return client, nil
}

// Query asks the target and prints the answer: in the stable form, or as tell does.
func Query[A any](ctx context.Context, t *Target, s Streams, ask func(*api.Client, context.Context) (A, error), tell func(A) error) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	answer, err := ask(client, ctx)
	if err != nil {
		return err
	}
	if t.JSON {
		return PrintJSON(s.Out, answer)
	}
	return tell(answer)
}

// PrintJSON prints the stable form.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// Whoami is who acts, for the record.
func Whoami() string {
	if u := os.Getenv("SUDO_USER"); u != "" {
		return u
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return "unknown"
}
