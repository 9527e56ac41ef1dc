package site

import (
	"context"
	"errors"
	"net"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Tokens has the OAuth tokens that the relay gets itself, by name. It is called from many
// goroutines, and may wait some seconds for a token that is on its way.
type Tokens interface {
	// Token is one that has not expired. The error says why there is none, without a secret.
	Token(ctx context.Context, name string) (string, error)
	// Replace is told of a token that a host has rejected, and returns another; false where
	// there is none that is worth a try.
	Replace(ctx context.Context, name, rejected string) (string, bool)
}

// tokenName is that of the token with which the call logs in; "" where it needs none from Tokens.
func (c *call) tokenName() string {
	if way := c.target.Way; way != nil && way.Login != nil {
		return way.Login.OAuth
	}
	return ""
}

// getToken gets the token before any connection is made. Without it the site counts as not
// reached: no host has refused a login, so it may be probed often.
func (c *call) getToken(ctx context.Context, h route.Host) *Failure {
	name := c.tokenName()
	if name == "" {
		return nil
	}
	err := errors.New("tokens can only be obtained by a running node")
	if c.set.o.Tokens != nil {
		if c.token, err = c.set.o.Tokens.Token(ctx, name); err == nil {
			return nil
		}
	}
	return &Failure{
		Kind: event.ErrorConnect, Host: h.Name, IP: h.Addr.String(),
		Reply: mail.Reply{Enhanced: "4.7.0", Text: "no OAuth token for " + name + ": " + err.Error()},
	}
}

// sessionWithToken is session. If the host rejects the token, it connects once more with a new one.
func (c *call) sessionWithToken(ctx context.Context, rule *tlspolicy.Rule, h route.Host, nc net.Conn) (*session, *Failure) {
	conn, failure := c.session(ctx, rule, h, nc)
	if failure == nil || c.token == "" || failure.Kind != event.ErrorAuth || !failure.Reply.Permanent() {
		return conn, failure
	}
	fresh, ok := c.set.o.Tokens.Replace(ctx, c.tokenName(), c.token)
	if !ok {
		return nil, failure
	}
	c.token = fresh
	nc, err := c.dial(ctx, h)
	if err != nil {
		return nil, connectFailure(h, err)
	}
	return c.session(ctx, rule, h, nc)
}

// wantsLogin reports whether a reply says that the client has to log in (RFC 4954, section 6).
func wantsLogin(r mail.Reply) bool { return r.Code == 530 || r.Code == 534 || r.Code == 535 }

// transact sends a message. A token may expire or be revoked while its session is open; that must
// not fail mail for good. At MAIL it ends the session, so that the message goes over a new one.
// Later in the transaction it defers the message.
func (c *session) transact(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res, err := c.Conn.Send(ctx, m)
	if !c.hasToken {
		return res, err
	}
	if wantsLogin(res.Mail) {
		c.Conn.Close()
		return transport.Result{Rcpts: make([]mail.Reply, len(m.Recipients))}, &transport.Error{Phase: transport.PhaseAuth, Reply: res.Mail}
	}
	replies := []*mail.Reply{&res.Data, &res.Final}
	for i := range res.Rcpts {
		replies = append(replies, &res.Rcpts[i])
	}
	for _, r := range replies {
		if wantsLogin(*r) {
			*r = mail.Reply{Code: 454, Enhanced: "4.7.0", Text: "authentication has expired: " + r.String()}
			c.Conn.Close()
		}
	}
	return res, err
}
