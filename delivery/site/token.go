package site

import (
	"context"
	"errors"
	"net"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// Tokens supplies the OAuth tokens that the relay obtains itself, by name. It is called concurrently and may
// block for a few seconds while a token is fetched.
type Tokens interface {
	// Token returns an unexpired token. Its error never contains a secret.
	Token(ctx context.Context, name string) (string, error)
	// Replace reports that a host rejected a token and returns a new one, or why none is worth trying.
	Replace(ctx context.Context, name, rejected string) (string, error)
}

// tokenName returns the name of the OAuth token to authenticate with, or "" if none is needed from Tokens.
func (c *connector) tokenName() string {
	if egressSettings := c.target.Egress; egressSettings != nil && egressSettings.Login != nil {
		return egressSettings.Login.OAuth
	}
	return ""
}

// getToken obtains the OAuth token before connecting. A failure counts as a connection error, so the
// destination may be probed often: no host has rejected a login.
func (c *connector) getToken(ctx context.Context, h route.Host) *Failure {
	name := c.tokenName()
	if name == "" {
		return nil
	}
	defer tracing.RecordWait(ctx, "oauth.token", time.Now())
	err := errors.New("OAuth tokens can be obtained only by a running node")
	if c.set.o.Tokens != nil {
		c.token, err = c.set.o.Tokens.Token(ctx, name)
		if err == nil {
			return nil
		}
	}
	return &Failure{
		Kind: event.ErrorConnect, Host: h.Name, IP: h.Addr.String(),
		Reply: mail.Reply{Enhanced: "4.7.0", Text: "no OAuth token for " + name + ": " + err.Error()},
	}
}

// sessionWithToken is like openSession, but reconnects once with a new token if the host rejects the current
// one.
func (c *connector) sessionWithToken(ctx context.Context, rule *tlspolicy.Rule, h route.Host, nc net.Conn) (*session, *Failure) {
	conn, failure := c.openSession(ctx, rule, h, nc)
	if failure == nil || c.token == "" || failure.Kind != event.ErrorAuth || !failure.Reply.Permanent() {
		return conn, failure
	}
	fresh, err := c.set.o.Tokens.Replace(ctx, c.tokenName(), c.token)
	if err != nil {
		failure.Reply.Text += " (" + event.RemarkNoNewToken + err.Error() + ")"
		return nil, failure
	}
	c.token = fresh
	nc, err = c.dial(ctx, h)
	if err != nil {
		return nil, c.recordSessionFailure(connectFailure(h, err), h)
	}
	conn, failure = c.openSession(ctx, rule, h, nc)
	if failure != nil && failure.Kind == event.ErrorAuth {
		failure.Reply.Text += " (" + event.RemarkNewToken + ")"
	}
	return conn, failure
}

// wantsLogin reports whether a reply demands authentication (RFC 4954, section 6).
func wantsLogin(r mail.Reply) bool { return r.Code == 530 || r.Code == 534 || r.Code == 535 }

// transact sends a message. An OAuth token that expires during the session, or withheld credentials, must not fail mail
// permanently: an authentication error at MAIL closes the session so that a new one is used, and a later one
// defers the message.
func (s *session) transact(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res, err := s.Conn.Send(ctx, m)
	if s.onDelivery != nil && res.AnyDelivered() {
		s.onDelivery()
		s.onDelivery = nil
	}
	if !s.mayLackLogin {
		return res, err
	}
	if wantsLogin(res.Mail) {
		s.Conn.Close()
		return transport.Result{Rcpts: make([]mail.Reply, len(m.Recipients))}, &transport.Error{Phase: transport.PhaseAuth, Reply: res.Mail}
	}
	replies := []*mail.Reply{&res.Data, &res.Final}
	for i := range res.Rcpts {
		replies = append(replies, &res.Rcpts[i])
	}
	for _, r := range replies {
		if wantsLogin(*r) {
			*r = mail.Reply{Code: 454, Enhanced: "4.7.0", Text: "authentication has expired: " + r.String()}
			s.Conn.Close()
		}
	}
	return res, err
}
