package login

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
)

// Dovecot is a backend that uses Dovecot's auth service through its client protocol (doc.dovecot.org, "Dovecot
// Authentication Protocol"). All requests share one connection.
type Dovecot struct {
	servers []string
	// state holds the connection state and acts as a lock: the goroutine that has received the value may
	// connect.
	state chan connState
	probeCache
}

// connState is the current connection or, if connecting failed, the error and its time.
type connState struct {
	conn     *dovecotConn
	err      error
	failedAt time.Time
}

// greetingTimeout is how long a server has to complete the handshake before the next one is tried.
const greetingTimeout = 3 * time.Second

// NewDovecot returns a Dovecot backend. servers are socket paths or host:port addresses, tried in order.
func NewDovecot(servers []string) *Dovecot {
	d := &Dovecot{servers: servers, state: make(chan connState, 1)}
	d.state <- connState{}
	return d
}

// Close implements Backend.
func (d *Dovecot) Close() error {
	l := <-d.state
	if l.conn != nil {
		l.conn.closeWithError(errClosed)
		<-l.conn.done
	}
	d.state <- connState{}
	return nil
}

// Check implements Backend. Dovecot may return a different user name. If it returns the same one, it may still
// ignore part of it, so the account name is probed.
func (d *Dovecot) Check(ctx context.Context, a Attempt) (Result, error) {
	x, err := d.verify(ctx, a)
	if err == nil && x.Login != "" && mail.FoldLogin(x.Login) == mail.FoldLogin(a.Login) {
		x, err = d.resolveAccount(ctx, a, x.Login, d.verify)
	}
	return x, err
}

// verify sends one authentication request. It retries once if the connection closes first, because Dovecot
// closes all connections when it reloads.
func (d *Dovecot) verify(ctx context.Context, a Attempt) (Result, error) {
	for retried := false; ; retried = true {
		c, err := d.connection(ctx)
		if err != nil {
			return Result{}, err
		}
		fields, err := c.request(ctx, formatAuthRequest(a))
		switch {
		case err == nil:
			return parseDovecotReply(fields, a)
		case ctx.Err() != nil:
			return Result{}, fmt.Errorf("%s: timed out waiting for a response", c.server)
		case retried:
			return Result{}, fmt.Errorf("%s: %w", c.server, err)
		}
	}
}

// connection returns the open connection or establishes one. If an attempt failed while the caller was
// waiting, it returns that error, so that a hung server does not delay each waiter in turn.
func (d *Dovecot) connection(ctx context.Context) (*dovecotConn, error) {
	var state connState
	start := time.Now()
	select {
	case state = <-d.state:
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: connection timed out", strings.Join(d.servers, " "))
	}
	defer func() { d.state <- state }()
	if state.conn != nil && !state.conn.isClosed() {
		return state.conn, nil
	}
	if state.err != nil && state.failedAt.After(start) {
		return nil, state.err
	}
	state = connState{}
	var errs []error
	for _, server := range d.servers {
		c, err := dialDovecot(ctx, server)
		if err == nil {
			state.conn = c
			return c, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", server, err))
	}
	state.err = errors.Join(errs...)
	state.failedAt = time.Now()
	return nil, state.err
}

// formatAuthRequest returns the arguments of an AUTH request that follow its ID. The protocol requires resp,
// which holds the password, to come last.
func formatAuthRequest(a Attempt) string {
	client := ""
	if a.Client.IsValid() {
		client = "\trip=" + a.Client.String()
	}
	credentials := base64.StdEncoding.EncodeToString([]byte("\x00" + a.Login + "\x00" + a.Password))
	return "PLAIN\tservice=smtp\tsecured\tnologin" + client + "\tresp=" + credentials
}

// parseDovecotReply converts the fields of a Dovecot response (OK or FAIL, the request ID, and parameters) to a Result
// or a temporary error.
func parseDovecotReply(fields []string, a Attempt) (Result, error) {
	params := map[string]string{}
	for _, f := range fields[2:] {
		name, value, _ := strings.Cut(f, "=")
		params[name] = value
	}
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { _, ok := params[name]; return ok })
	}
	cause := ""
	if reason := params["reason"]; reason != "" {
		cause = ": " + reason
	}
	switch code := params["code"]; {
	case fields[0] == "OK" && has("nologin") && !has("proxy", "proxy_maybe", "host"): // nologin has a different meaning with these fields
		return Result{Reason: "login is disabled for the account" + cause}, nil
	case fields[0] == "OK" && params["user"] != "":
		return Result{Login: params["user"]}, nil // Dovecot may have added a domain
	case fields[0] == "OK":
		return Result{Login: a.Login}, nil
	case fields[0] != "FAIL":
		return Result{}, fmt.Errorf("Dovecot asked for more than a password, which is not supported (it replied %s)", fields[0])
	case has("temp") || code == "temp_fail":
		return Result{}, errors.New("temporary failure in Dovecot (see its log)" + cause)
	case strings.HasPrefix(code, "mech_"):
		return Result{}, fmt.Errorf("Dovecot refused the PLAIN mechanism (%s); check the Dovecot settings \"auth_mechanisms\" and \"disable_plaintext_auth\"", code)
	case has("user_disabled") || code == "user_disabled":
		return Result{Reason: "the account is disabled" + cause}, nil
	case has("pass_expired") || code == "pass_expired":
		return Result{Reason: "the password has expired" + cause}, nil
	}
	return Result{}, nil
}
