package sasl

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"

	"quorumta/internal/tlsutil"
)

// maxIterations limits the computation that a server can demand to about half a second.
const maxIterations = 1_000_000

// errNoBinding means that the session provides no channel binding.
var errNoBinding = errors.New("the TLS session does not support SCRAM channel binding")

// scramExchange is a SCRAM exchange (RFC 5802).
type scramExchange struct {
	conversation *scram.ClientConversation
}

// newScram starts a SCRAM exchange. A -PLUS mechanism binds it to the TLS session. If the server offers none,
// the client signals that it supports binding, so that the server can detect a downgrade (RFC 5802, section
// 6).
func newScram(l Login, name string, offered []string, state *tls.ConnectionState) (Exchange, error) {
	hash := scram.SHA256
	if strings.HasPrefix(name, scramSHA1) {
		hash = scram.SHA1
	}
	client, err := hash.NewClient(l.User, l.Password, "")
	if err != nil { // a password that SASLprep rejects may still be correct
		client, err = hash.NewClientUnprepped(l.User, l.Password, "")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start %s authentication: %w", name, err)
	}
	binding, bound := bindingOf(state)
	switch plus := strings.HasSuffix(name, "-PLUS"); {
	case plus && !bound:
		return nil, errNoBinding
	case plus:
		return &scramExchange{client.NewConversationWithChannelBinding(binding)}, nil
	case bound && !slices.ContainsFunc(offered, func(o string) bool { return strings.HasSuffix(strings.ToUpper(o), "-PLUS") }):
		return &scramExchange{client.NewConversationAdvertisingChannelBinding()}, nil
	}
	return &scramExchange{client.NewConversation()}, nil
}

// bindingOf returns the channel binding of a TLS session: the exporter for TLS 1.3 (RFC 9266), otherwise the
// server certificate (RFC 5929, section 4).
func bindingOf(state *tls.ConnectionState) (scram.ChannelBinding, bool) {
	if state == nil {
		return scram.ChannelBinding{}, false
	}
	by := scram.NewTLSServerEndpointBinding
	if state.Version >= tls.VersionTLS13 {
		by = scram.NewTLSExporterBinding
	}
	binding, err := by(state)
	return binding, err == nil
}

// Begin implements Exchange.
func (e *scramExchange) Begin() ([]byte, error) { return e.step("") }

// Respond implements Exchange.
func (e *scramExchange) Respond(challenge []byte) ([]byte, error) {
	for field := range strings.SplitSeq(string(challenge), ",") {
		if digits, ok := strings.CutPrefix(field, "i="); ok {
			if n, err := strconv.Atoi(digits); err == nil && n > maxIterations {
				return nil, fmt.Errorf("the server requested an unsupported SCRAM iteration count of %d", n)
			}
		}
	}
	return e.step(string(challenge))
}

// step advances the SCRAM conversation and returns the next response.
func (e *scramExchange) step(challenge string) (_ []byte, err error) {
	defer tlsutil.RecoverFIPSPanic(&err, "the server's SCRAM parameters")
	response, err := e.conversation.Step(challenge)
	return []byte(response), err
}

// Done implements Exchange.
func (e *scramExchange) Done() error {
	if !e.conversation.Valid() {
		return errors.New("SCRAM authentication failed: the server did not prove that it knows the password")
	}
	return nil
}
