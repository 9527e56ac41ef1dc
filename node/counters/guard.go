package counters

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/clientlimit"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// Guard wraps Logins to count failed logins, and to refuse to check passwords after too many. SMTP and the web
// UI share one Guard, so a lockout applies to both.
type Guard struct {
	smtp.Logins
	rates    *rules.RateTable
	known    Shared
	lockouts *login.Lockout
	name     func(context.Context, netip.Addr) (string, error)
	log      *slog.Logger
}

// NewGuard returns a Guard that applies the limits in t and the lockout table g to l. known records successful
// logins, and name looks up a client's name.
func NewGuard(l smtp.Logins, t *rules.RateTable, known Shared, g *login.Lockout, name func(context.Context, netip.Addr) (string, error), log *slog.Logger) *Guard {
	return &Guard{l, t, known, g, name, log}
}

// errLockedOut is returned after too many failed logins.
var errLockedOut = errors.New("too many failed login attempts")

// Check implements smtp.Logins. A wrong password counts once, however often the client repeats it.
func (g *Guard) Check(ctx context.Context, logins []string, name, password string) (string, error) {
	client := smtp.ClientAddr(ctx)
	lockedOut, err := g.Barred(ctx, client, name)
	if err == nil && (lockedOut || client.IsValid() && g.lockouts.IsLockedOut(clientlimit.AddrKey(client), time.Now())) {
		err = errLockedOut
	}
	if err != nil {
		g.log.WarnContext(ctx, "login attempt blocked", "client", client.String(), "login", name, "error", err)
		return "", err
	}
	account, err := g.Logins.Check(ctx, logins, name, password)
	if err == nil && (account != "" || !g.lockouts.RecordWrongPassword(clientlimit.AddrKey(client), mail.FoldLogin(name), password)) {
		g.Tried(ctx, client, name, account != "")
	}
	return account, err
}

// Barred reports whether a failed-login limit blocks the client or the account. Failures by others do not
// block an account at an address where it has logged in before.
func (g *Guard) Barred(ctx context.Context, client netip.Addr, name string) (bool, error) {
	if !g.rates.HasLimit(rules.FailedLogins) {
		return false, nil
	}
	exceeded, err := g.overLimit(ctx, client, name)
	return exceeded && !g.known.isExempt(ctx, client, name), err
}

// overLimit reports whether a failed-login limit is reached for the client and name.
func (g *Guard) overLimit(ctx context.Context, client netip.Addr, name string) (bool, error) {
	d, _, _, err := g.rates.Count(ctx, rules.FailedLogins, 0, g.loginFacts(ctx, client, name))
	return d.Do != "", err
}

// Tried records the result of a password check.
func (g *Guard) Tried(ctx context.Context, client netip.Addr, name string, right bool) {
	if !g.rates.HasLimit(rules.FailedLogins) {
		return
	}
	if right {
		g.recordSuccess(ctx, client, name)
		return
	}
	if client.IsValid() {
		g.known.recordStrike(ctx, client, name)
	}
	if err := g.rates.Record(ctx, rules.FailedLogins, 1, g.loginFacts(ctx, client, name)); err != nil {
		g.log.ErrorContext(ctx, "failed to count a failed login for rate limiting", "client", client.String(), "login", name, "error", err)
	}
}

// recordSuccess exempts the account from the limits at client. Its failures are not forgiven while the address
// is over a limit, or a guesser at that address would get new attempts with every login of the real client.
func (g *Guard) recordSuccess(ctx context.Context, client netip.Addr, name string) {
	if !client.IsValid() {
		return
	}
	g.known.recordLogin(ctx, client, name)
	if !g.known.hasStrikes(ctx, client, name, 1) {
		return
	}
	if exceeded, err := g.overLimit(ctx, client, ""); err == nil && !exceeded {
		g.known.clearStrikes(ctx, client, name)
	}
}

// loginFacts returns the policy variables of a login attempt.
func (g *Guard) loginFacts(ctx context.Context, client netip.Addr, name string) *policy.Input {
	f := &policy.Input{ClientIP: client, Login: name}
	f.Name = func() (string, error) { return g.name(ctx, client) }
	return f
}
