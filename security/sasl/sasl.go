package sasl

import (
	"crypto/fips140"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Supported mechanisms.
const (
	scramSHA256Plus = "SCRAM-SHA-256-PLUS"
	scramSHA1Plus   = "SCRAM-SHA-1-PLUS"
	scramSHA256     = "SCRAM-SHA-256"
	scramSHA1       = "SCRAM-SHA-1"
	oauthBearer     = "OAUTHBEARER"
	xoauth2         = "XOAUTH2"
	plain           = "PLAIN"
	login           = "LOGIN"
	external        = "EXTERNAL"
)

// Login is a user and its credential: a password, a token or the TLS client certificate.
type Login struct {
	User string
	// Token takes precedence over Password. With neither, the client certificate is used (EXTERNAL).
	Password, Token string
	// Mechanisms lists the permitted mechanisms, best first. If empty, all that suit the credential are
	// permitted.
	Mechanisms []string
}

// mechanisms returns the permitted mechanisms, best first. By default, those that do not reveal the secret are
// preferred.
func (l Login) mechanisms() []string {
	switch {
	case len(l.Mechanisms) > 0:
		return l.Mechanisms
	case l.Token != "":
		return []string{oauthBearer, xoauth2}
	case l.Password != "" && fips140.Enabled():
		return []string{scramSHA256Plus, scramSHA256, plain, login}
	case l.Password != "":
		return []string{scramSHA256Plus, scramSHA1Plus, scramSHA256, scramSHA1, plain, login}
	}
	return []string{external}
}

// Exchange is one authentication in progress.
type Exchange interface {
	// Begin returns the initial response, or nil if the server speaks first.
	Begin() ([]byte, error)
	// Respond returns the response to a challenge. On error the caller must cancel the exchange.
	Respond(challenge []byte) ([]byte, error)
	// Done is called after the server has reported success. It returns an error if the server has not
	// authenticated itself.
	Done() error
}

// ErrNoMechanism means that the server offers none of the permitted mechanisms.
var ErrNoMechanism = errors.New("no common SASL mechanism")

// Choose starts an exchange with the best permitted mechanism that the server offers. state is nil without
// TLS, and host is the server's "name:port". The error wraps ErrNoMechanism if no mechanism matches.
func Choose(l Login, offered []string, state *tls.ConnectionState, host string) (name string, x Exchange, err error) {
	for _, name := range l.mechanisms() {
		if !slices.ContainsFunc(offered, func(o string) bool { return strings.EqualFold(o, name) }) {
			continue
		}
		if strings.HasPrefix(name, "SCRAM-") {
			x, err := newScram(l, name, offered, state)
			if errors.Is(err, errNoBinding) {
				continue
			}
			return name, x, err
		}
		return name, l.newFixedExchange(name, host), nil
	}
	return "", nil, fmt.Errorf("%w: the server offers %s, but only %s can be used", ErrNoMechanism,
		formatList(offered), formatList(l.mechanisms()))
}

// formatList joins names with commas, or returns "none".
func formatList(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// newFixedExchange returns the exchange for a mechanism whose responses do not depend on the challenges.
func (l Login) newFixedExchange(name, host string) Exchange {
	switch name {
	case login:
		// draft-murchison-sasl-login: the prompts are ignored. The user name waits for the first one, because
		// not all servers accept an initial response.
		return &fixedExchange{remaining: []string{l.User, l.Password}}
	case xoauth2:
		// Error details arrive as a challenge, which needs an empty response.
		return &fixedExchange{first: "user=" + l.User + "\x01auth=Bearer " + l.Token + "\x01\x01", remaining: []string{""}, hasInitial: true}
	case oauthBearer:
		return &fixedExchange{first: l.bearerResponse(host), remaining: []string{"\x01"}, hasInitial: true} // RFC 7628, section 3.2.3
	case external:
		return &fixedExchange{first: l.User, hasInitial: true} // RFC 4422, appendix A
	}
	return &fixedExchange{first: "\x00" + l.User + "\x00" + l.Password, hasInitial: true} // RFC 4616, section 2
}

// bearerResponse returns the OAUTHBEARER initial response (RFC 7628, section 3.1).
func (l Login) bearerResponse(host string) string {
	text := "n,a=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(l.User) + ",\x01"
	if name, port, err := net.SplitHostPort(host); err == nil {
		text += "host=" + name + "\x01port=" + port + "\x01"
	}
	return text + "auth=Bearer " + l.Token + "\x01\x01"
}

// fixedExchange sends predetermined responses in order.
type fixedExchange struct {
	first      string
	hasInitial bool // first is sent as the initial response
	remaining  []string
}

// Begin implements Exchange.
func (e *fixedExchange) Begin() ([]byte, error) {
	if !e.hasInitial {
		return nil, nil
	}
	return []byte(e.first), nil
}

// Respond implements Exchange.
func (e *fixedExchange) Respond([]byte) ([]byte, error) {
	if len(e.remaining) == 0 {
		return nil, errors.New("the server sent an unexpected SASL challenge")
	}
	next := e.remaining[0]
	e.remaining = e.remaining[1:]
	return []byte(next), nil
}

// Done implements Exchange.
func (e *fixedExchange) Done() error { return nil }
