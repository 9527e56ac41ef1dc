package counting

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"quorumta/internal/policy"
	"quorumta/internal/security/clientlimit"
	"quorumta/internal/security/login"
	"quorumta/internal/security/login/lockout"
	"quorumta/smtp"
	"quorumta/smtp/rates"
)

// Guard looks at no password while too many logins have failed, and counts those that do. Ports for mail
// and the view have one: who is barred at one is barred at the others.
type Guard struct {
	smtp.Logins
	rates   *rates.Table
	guesses *lockout.Table
	name    func(context.Context, netip.Addr) (string, error)
	log     *slog.Logger
}

// Guarded are logins under the limits of a table, and of guesses at the view. name finds the names of
// clients.
func Guarded(l smtp.Logins, t *rates.Table, g *lockout.Table, name func(context.Context, netip.Addr) (string, error), log *slog.Logger) *Guard {
	return &Guard{l, t, g, name, log}
}

// errBarred: too many logins have failed, so that no more are tried.
var errBarred = errors.New("too many failed login attempts")

// Check implements smtp.Logins.
func (g *Guard) Check(ctx context.Context, logins []string, name, password string) (string, error) {
	client := smtp.ClientOf(ctx)
	barred, err := g.Barred(ctx, client, name)
	if err == nil && (barred || client.IsValid() && g.guesses.Barred(clientlimit.At(client), time.Now())) {
		err = errBarred
	}
	if err != nil {
		g.log.WarnContext(ctx, "login attempt blocked", "client", client.String(), "login", name, "error", err)
		return "", err
	}
	who, err := g.Logins.Check(ctx, logins, name, password)
	if err == nil {
		g.Tried(ctx, client, name, who != "")
	}
	return who, err
}

// Holds implements smtp.Accounts.
func (g *Guard) Holds(ctx context.Context, logins []string, login string, at time.Time) bool {
	known, ok := g.Logins.(smtp.Accounts)
	return !ok || known.Holds(ctx, logins, login, at)
}

// Names implements smtp.Accounts.
func (g *Guard) Names(logins []string, login string, domains []string) []string {
	if known, ok := g.Logins.(smtp.Accounts); ok {
		return known.Names(logins, login, domains)
	}
	return nil
}

// Barred reports whether the limits for failed logins bar a client, or a name. An account is not barred
// by what others guess where it has logged in before.
func (g *Guard) Barred(ctx context.Context, client netip.Addr, name string) (bool, error) {
	if !g.rates.Counts(rates.FailedLogins) {
		return false, nil
	}
	over, err := g.over(ctx, client, name)
	if err != nil || !over || !client.IsValid() || !g.guesses.Known(clientlimit.At(client), login.Fold(name)) {
		return over, err
	}
	return g.over(ctx, client, "")
}

func (g *Guard) over(ctx context.Context, client netip.Addr, name string) (bool, error) {
	d, _, _, err := g.rates.Count(ctx, rates.FailedLogins, 0, g.facts(ctx, client, name))
	return d.Do != "", err
}

// Tried notes whether a password was right.
func (g *Guard) Tried(ctx context.Context, client netip.Addr, name string, right bool) {
	if client.IsValid() {
		g.guesses.Tried(clientlimit.At(client), login.Fold(name), right)
	}
	if right || !g.rates.Counts(rates.FailedLogins) {
		return
	}
	if err := g.rates.Note(ctx, rates.FailedLogins, 1, g.facts(ctx, client, name)); err != nil {
		g.log.ErrorContext(ctx, "failed to count a failed login for rate limiting", "client", client.String(), "login", name, "error", err)
	}
}

func (g *Guard) facts(ctx context.Context, client netip.Addr, name string) *policy.Facts {
	f := &policy.Facts{ClientIP: client, Login: name}
	f.Name = func() (string, error) { return g.name(ctx, client) }
	return f
}
