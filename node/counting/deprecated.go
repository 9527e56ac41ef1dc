package counting

import (
	"context"
	"log/slog"
	"net/netip"

	"quorumta/internal/security/login/lockout"
	"quorumta/smtp"
	"quorumta/smtp/rates"
)

// Guarded is NewGuard without a cluster-wide record of successful logins.
//
// Deprecated: Use [NewGuard].
func Guarded(l smtp.Logins, t *rates.Table, g *lockout.Table, name func(context.Context, netip.Addr) (string, error), log *slog.Logger) *Guard {
	return NewGuard(l, t, Shared{}, g, name, log)
}
