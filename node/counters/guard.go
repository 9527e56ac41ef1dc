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

// LoginGuard wraps Logins to count failed logins, and to refuse to check passwords after too many. SMTP and the web
// UI share one LoginGuard, so a lockout applies to both.
type LoginGuard struct {
	smtp.Logins
	rates       *rules.RateTable
	shared      Shared
	lockouts    *login.Lockout
	reverseName func(context.Context, netip.Addr) (string, error)
	log         *slog.Logger
}

// NewLoginGuard returns a LoginGuard that applies the limits in t and the lockout table g to l. known records successful
// logins, and name looks up a client's name.
func NewLoginGuard(
	l smtp.Logins, t *rules.RateTable, shared Shared, lockouts *login.Lockout, name func(context.Context, netip.Addr) (string, error), log *slog.Logger,
) *LoginGuard {
	return &LoginGuard{l, t, shared, lockouts, name, log}
}

// errLockedOut is returned after too many failed logins.
var errLockedOut = errors.New("too many failed login attempts")

// Check implements smtp.Logins. It refuses a locked-out client, and otherwise verifies the password and records the
// attempt. It returns the account, or "" for a wrong password, which counts once however often the client repeats it.
func (g *LoginGuard) Check(ctx context.Context, logins []string, name, password string) (string, error) {
	client := smtp.ClientAddr(ctx)
	lockedOut, err := g.IsLockedOut(ctx, client, name)
	if err == nil && (lockedOut || (client.IsValid() && g.lockouts.IsLockedOut(clientlimit.AddrKey(client), time.Now()))) {
		err = errLockedOut
	}
	if err != nil {
		g.log.WarnContext(ctx, "login attempt blocked", "client", client.String(), "login", name, "error", err)
		return "", err
	}
	account, err := g.Logins.Check(ctx, logins, name, password)
	if err == nil && (account != "" || !g.lockouts.RecordWrongPassword(clientlimit.AddrKey(client), mail.FoldLogin(name), password)) {
		g.RecordAttempt(ctx, client, name, account != "")
	}
	return account, err
}

// IsLockedOut reports whether a failed-login limit blocks the client or the account. Failures by others do not
// block an account at an address where it has logged in before.
func (g *LoginGuard) IsLockedOut(ctx context.Context, client netip.Addr, name string) (bool, error) {
	if !g.rates.HasLimit(rules.FailedLogins) {
		return false, nil
	}
	exceeded, err := g.isOverLimit(ctx, client, name)
	return exceeded && !g.shared.isExempt(ctx, client, name), err
}

// isOverLimit reports whether a failed-login limit is reached for the client and name.
func (g *LoginGuard) isOverLimit(ctx context.Context, client netip.Addr, name string) (bool, error) {
	d, _, _, err := g.rates.Count(ctx, rules.FailedLogins, 0, g.loginInput(ctx, client, name))
	return d.Verdict != "", err
}

// RecordAttempt records the result of a password check.
func (g *LoginGuard) RecordAttempt(ctx context.Context, client netip.Addr, name string, succeeded bool) {
	if !g.rates.HasLimit(rules.FailedLogins) {
		return
	}
	if succeeded {
		g.recordSuccess(ctx, client, name)
		return
	}
	if client.IsValid() {
		g.shared.recordStrike(ctx, client, name)
	}
	if err := g.rates.Record(ctx, rules.FailedLogins, 1, g.loginInput(ctx, client, name)); err != nil {
		g.log.ErrorContext(ctx, "failed to count a failed login for rate limiting", "client", client.String(), "login", name, "error", err)
	}
}

// recordSuccess exempts the account from the limits at client. Its failures are not forgiven while the address
// is over a limit, or a guesser at that address would get new attempts with every login of the real client.
func (g *LoginGuard) recordSuccess(ctx context.Context, client netip.Addr, name string) {
	if !client.IsValid() {
		return
	}
	g.shared.recordLogin(ctx, client, name)
	if !g.shared.hasStrikes(ctx, client, name, 1) {
		return
	}
	if exceeded, err := g.isOverLimit(ctx, client, ""); err == nil && !exceeded {
		g.shared.clearStrikes(ctx, client, name)
	}
}

// loginInput returns the policy variables of a login attempt.
func (g *LoginGuard) loginInput(ctx context.Context, client netip.Addr, name string) *policy.Input {
	f := &policy.Input{ClientIP: client, Login: name}
	f.LookupClientName = func() (string, error) { return g.reverseName(ctx, client) }
	return f
}
