package smtpclient

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/security/sasl"
)

// maxCommandBytes is the maximum length of a command line including CRLF (RFC 5321, section 4.5.3.1.4). A longer
// initial response is sent after the server's first challenge (RFC 4954, section 4).
const maxCommandBytes = 512

// maxChallenges limits the length of a SASL exchange.
const maxChallenges = 16

// login is a SASL exchange in progress.
type login struct {
	c *Conn
	sasl.Exchange
	// secrets holds the credentials and our responses, to redact them if the server echoes them.
	secrets []string
}

// Auth authenticates (RFC 4954) with the best mechanism that both sides support. host is the server's
// "name:port". On failure it returns a *transport.Error with PhaseAuth and closes the connection, so that no
// mail is sent unauthenticated.
func (c *Conn) Auth(ctx context.Context, credentials sasl.Login, host string) (failure error) {
	c.watchContext(ctx)
	span := c.startStep("smtp.auth")
	defer func() { endStep(span, mail.Reply{}, failure) }() // unlike the replies, the error is redacted
	name, x, err := sasl.Choose(credentials, c.ext.Auth, c.tls, host)
	if err != nil {
		return c.fail(transport.PhaseAuth, mail.Reply{}, err)
	}
	l := login{c: c, Exchange: x, secrets: []string{credentials.Password, credentials.Token}}
	c.transcript.authenticating = true
	c.transcript.secrets = l.secrets
	defer func() {
		c.transcript.authenticating = false
		c.transcript.secrets = l.secrets // with the responses
	}()
	reply, lines, err := l.sendAuth(name)
	for n := 0; err == nil && reply.Code == 334; n++ {
		if n == maxChallenges {
			return c.fail(transport.PhaseAuth, mail.Reply{}, fmt.Errorf("%w: it sent too many AUTH challenges", transport.ErrProtocol))
		}
		reply, lines, err = l.respond(lines[0])
	}
	if err == nil && reply.Positive() {
		err = x.Done()
		if err == nil {
			return nil
		}
		reply = mail.Reply{}
	}
	return c.fail(transport.PhaseAuth, l.redact(reply), err)
}

// sendAuth sends the AUTH command and the initial response, if any.
func (l *login) sendAuth(name string) (mail.Reply, []string, error) {
	first, err := l.Begin()
	if err != nil {
		return mail.Reply{}, nil, err
	}
	response := base64.StdEncoding.EncodeToString(first)
	command := "AUTH " + name
	switch {
	case first == nil:
		return l.c.commandLines(command, l.c.o.Timeouts.Hello)
	case len(first) == 0:
		return l.c.commandLines(command+" =", l.c.o.Timeouts.Hello)
	}
	l.secrets = append(l.secrets, response)
	if len(command)+len(" ")+len(response)+len("\r\n") <= maxCommandBytes {
		return l.c.commandLines(command+" "+response, l.c.o.Timeouts.Hello)
	}
	reply, lines, err := l.c.commandLines(command, l.c.o.Timeouts.Hello)
	if err != nil || reply.Code != 334 {
		return reply, lines, err
	}
	return l.c.commandLines(response, l.c.o.Timeouts.Hello)
}

// respond answers a challenge. If the challenge is invalid, it cancels the exchange (RFC 4954, section 4) and
// returns that error instead of the server's reply.
func (l *login) respond(challenge string) (mail.Reply, []string, error) {
	decoded, err := base64.StdEncoding.DecodeString(challenge)
	var resp []byte
	if err == nil {
		resp, err = l.Respond(decoded)
	}
	if err != nil {
		_, _ = l.c.command("*", l.c.o.Timeouts.Hello)
		return mail.Reply{}, nil, err
	}
	response := base64.StdEncoding.EncodeToString(resp)
	l.secrets = append(l.secrets, response)
	return l.c.commandLines(response, l.c.o.Timeouts.Hello)
}

// redact removes the secrets from the reply text.
func (l *login) redact(r mail.Reply) mail.Reply {
	for _, word := range l.secrets {
		if word != "" {
			r.Text = strings.ReplaceAll(r.Text, word, "…")
		}
	}
	return r
}
