package egress

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"quorumta/delivery/smtpc/sasl"
	"quorumta/internal/policy"
	"quorumta/internal/system/textfile"
)

// Login is who logs in at a server.
type Login struct {
	// If is nil or the condition under which a recipient's mail goes with it.
	If   *policy.Condition
	User string
	// PasswordFile or TokenFile holds what proves it, on its first line; it is
	// read for every login. Neither: the client certificate does.
	PasswordFile, TokenFile string
	// OAuth names a token that the relay gets itself, in the place of the files.
	OAuth string
	// Mechanisms are those of SASL that may be used, the best first; nil: all
	// that fit.
	Mechanisms []string
	// Over is how sure it must be whom we talk to.
	Over Trust
	// Optional has mail go without the login where the server offers none, or Over forbids it.
	Optional bool
	// PerHost has the logins of its transport chosen for each host, with that one alone in the facts.
	PerHost bool
	// Texts are User and a password where they are said by expressions or in the
	// configuration itself; nil: they are not.
	Texts *Texts
	// password is what Texts gave.
	password string
}

// Trust is how sure we are of a server.
type Trust string

// What a login may be said over.
const (
	// OverVerified: over TLS, to a server whose certificate has been verified.
	OverVerified Trust = "verified"
	// OverTLS: over TLS; who answers may be anybody.
	OverTLS Trust = "tls"
	// OverClear: everybody on the way may listen.
	OverClear Trust = "clear"
)

// Why a login is not even tried.
var (
	errClear      = errors.New("credentials were not sent because the connection is unencrypted; use TLS with a verified certificate, or change auth.over")
	errUnverified = errors.New("credentials were not sent because the server's certificate was not verified; set tls: verify, or change auth.over")
)

// May tells why the login must not be said over a session.
func (l *Login) May(secret, verified bool) error {
	switch {
	case l.Over == OverClear:
	case !secret:
		return errClear
	case l.Over != OverTLS && !verified:
		return errUnverified
	}
	return nil
}

// Credentials reads what proves the login.
func (l *Login) Credentials() (sasl.Login, error) {
	who := sasl.Login{User: l.User, Password: l.password, Mechanisms: l.Mechanisms}
	var err error
	if l.PasswordFile != "" {
		if who.Password, err = ReadSecret(l.PasswordFile); err != nil {
			return sasl.Login{}, err
		}
	}
	if l.TokenFile != "" {
		who.Token, err = ReadSecret(l.TokenFile)
	}
	return who, err
}

// mostSecret bounds a file of a secret.
const mostSecret = 16 << 10

// ReadSecret reads the first line of a file that nobody but its owner may read.
// The secret is never part of the error.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	if textfile.Shared(info) {
		return "", fmt.Errorf("cannot read the secret: %s is readable by other users (mode %o); run chmod 600 on it", path, info.Mode().Perm())
	}
	text, err := io.ReadAll(io.LimitReader(f, mostSecret))
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	line, _, _ := strings.Cut(string(textfile.Decode(text)), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" {
		return "", fmt.Errorf("cannot read the secret: %s is empty", path)
	}
	return line, nil
}
