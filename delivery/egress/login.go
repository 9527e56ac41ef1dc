package egress

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"quorumta/internal/textfile"
	"quorumta/policy"
	"quorumta/security/sasl"
)

// Login holds the credentials for SMTP AUTH at a next hop.
type Login struct {
	// Hosts, unless empty, lists the only hosts that receive the credentials, as patterns for netutil.MatchHost.
	Hosts []string
	// ByHost is set if the expressions select the credentials by next hop, and FixedSecret if the secret is the same for all mail.
	ByHost, FixedSecret bool
	// If, unless nil, is the condition under which the login is used for a recipient.
	If   *policy.Condition
	User string
	// PasswordFile and TokenFile hold the secret on their first line and are read for every login. Without any
	// secret, the client certificate authenticates.
	PasswordFile, TokenFile string
	// Password, unless empty, takes the place of PasswordFile. It may be the result of evaluating Templates.Password.
	Password string
	// OAuth names an access token that the relay obtains itself, instead of reading a file.
	OAuth string
	// Mechanisms lists the allowed SASL mechanisms in order of preference; nil allows all that apply.
	Mechanisms []string
	// RequiredSecurity is the connection security required for sending the credentials.
	RequiredSecurity ConnectionSecurity
	// Optional sends mail unauthenticated if the server offers no AUTH or RequiredSecurity is not satisfied.
	Optional bool
	// PerHost evaluates the transport's logins separately for each host, with only that host in the policy
	// variables.
	PerHost bool
	// Templates, unless nil, supplies the user and password from expressions or literal configuration values.
	Templates *LoginTemplates
}

// withoutExpressions returns a copy of a selected login without the expressions that have yielded it. l may be nil.
func (l *Login) withoutExpressions() *Login {
	if l == nil {
		return nil
	}
	plain := *l
	plain.If = nil
	plain.Templates = nil
	return &plain
}

// ConnectionSecurity is a level of connection security.
type ConnectionSecurity string

// The levels that Login.RequiredSecurity can require.
const (
	// OverVerified requires TLS with a verified server certificate.
	OverVerified ConnectionSecurity = "verified"
	// OverTLS requires TLS, but does not authenticate the server.
	OverTLS ConnectionSecurity = "tls"
	// OverClear allows sending credentials unencrypted.
	OverClear ConnectionSecurity = "clear"
)

// Reasons for not attempting authentication.
var (
	errCleartext  = errors.New("credentials were not sent because the connection is unencrypted")
	errUnverified = errors.New("credentials were not sent because the server's certificate was not verified")
)

// CheckSecurity returns an error if RequiredSecurity forbids sending the credentials on a connection that is encrypted and verified
// as given.
func (l *Login) CheckSecurity(encrypted, verified bool) error {
	if l.RequiredSecurity == OverClear {
		return nil
	}
	switch {
	case !encrypted:
		return l.withAdvice(errCleartext)
	case l.RequiredSecurity != OverTLS && !verified:
		return l.withAdvice(errUnverified)
	}
	return nil
}

// withAdvice adds advice to a reason for not sending the credentials. Unless they name their hosts, this server
// may not be meant to receive them, and verifying its certificate would hand them over.
func (l *Login) withAdvice(reason error) error {
	if len(l.Hosts) == 0 {
		return fmt.Errorf(`%w; they may belong to another server, so first list the servers that they belong to in "auth.hosts"`, reason)
	}
	return fmt.Errorf(`%w; set "tls: verify" on the router`, reason)
}

// Credentials returns the SASL credentials, reading the password and token files if they are configured.
func (l *Login) Credentials() (sasl.Login, error) {
	login := sasl.Login{User: l.User, Password: l.Password, Mechanisms: l.Mechanisms}
	var err error
	if l.Password == "" && l.PasswordFile != "" {
		login.Password, err = ReadSecret(l.PasswordFile)
		if err != nil {
			return sasl.Login{}, err
		}
	}
	if l.TokenFile != "" {
		login.Token, err = ReadSecret(l.TokenFile)
	}
	return login, err
}

// maxSecretBytes limits how much of a secret file is read.
const maxSecretBytes = 16 << 10

// ReadSecret returns the first line of a file, and fails if other users can read the file. Errors never
// contain the secret.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the password or token file: %w", err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("cannot read the password or token file: %w", err)
	}
	if textfile.IsExposed(info) {
		return "", fmt.Errorf("the password or token file %s is readable by other users (mode %o); run chmod 600 on it", path, info.Mode().Perm())
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSecretBytes))
	if err != nil {
		return "", fmt.Errorf("cannot read the password or token file: %w", err)
	}
	text = textfile.Decode(text)
	if err := textfile.CheckDecoded(text); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	line = strings.TrimSuffix(line, "\r")
	if line == "" {
		return "", fmt.Errorf("the first line of the password or token file %s is empty", path)
	}
	return line, nil
}
