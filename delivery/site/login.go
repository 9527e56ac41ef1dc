package site

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/security/sasl"
	"quorumta/telemetry/transcript"
)

// Logins returns the budget of failed logins.
func (s *Set) Logins() *limit.LoginBudget { return s.o.Logins }

// hostPort returns the name and port of a host.
func hostPort(h route.Host) string {
	return net.JoinHostPort(strings.ToLower(h.Name), strconv.Itoa(int(h.Port)))
}

// authenticate logs in, and records the result for a trial. If it fails, conn is closed.
func (n *negotiation) authenticate(ctx context.Context, conn *smtpclient.Conn, credentials sasl.Login) (err error) {
	send := func() error { return n.sendCredentials(ctx, conn, credentials) }
	if t := n.set.diagnostic; t != nil {
		err = t.Login(credentials, send)
		t.LoggedIn = err == nil
		t.User = credentials.User
	} else {
		err = send()
	}
	if err == nil || conn.Closed() {
		return err
	}
	transcript.FromContext(ctx).Add(transcript.Note, "not logging in, to avoid locking the account: "+err.Error())
	conn.Quit(ctx)
	if _, ok := errors.AsType[*transport.Error](err); ok {
		return err
	}
	return &transport.Error{Phase: transport.PhaseAuth, Err: err}
}

// sendCredentials runs AUTH if the budget allows it, and otherwise returns the error of an earlier login.
func (n *negotiation) sendCredentials(ctx context.Context, conn *smtpclient.Conn, c sasl.Login) error {
	login := limit.Login{
		User: c.User, Secrets: append([]string{c.Password, c.Token}, c.Mechanisms...), Host: hostPort(n.host), IP: n.host.Addr.String(),
	}
	failure := n.set.o.Logins.Try(ctx, login, n.set.o.LoginPurpose, func() *limit.LoginFailure {
		err := conn.Auth(ctx, c, login.Host)
		if err == nil {
			return nil
		}
		// Tokens and certificates cannot be guessed, so servers do not lock accounts because of them.
		return &limit.LoginFailure{Err: err, Rejected: c.Password != "" && sessionFailure("", "", err).Reply.Permanent()}
	})
	if failure == nil {
		return nil
	}
	if t := n.set.diagnostic; t != nil && failure.Host != login.Host {
		t.CredentialsWithheld = true
		return fmt.Errorf("not tried, to avoid locking the account: the same credentials have failed at %s", failure.Host)
	}
	return failure.Err
}
