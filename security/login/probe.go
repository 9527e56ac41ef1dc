package login

import (
	"context"
	"crypto/rand"

	"quorumta/internal/errutil"
)

// probeLogin is an account that cannot exist (RFC 2606), so a probe locks nobody out.
const probeLogin = "quorumta-probe@probe.invalid"

// Probe returns nil if the named backend gives a verdict on a login. Unlike a connection attempt, that also tests the
// database behind the backend.
func (l *Logins) Probe(ctx context.Context, name string) error {
	s := (*l.sources.Load())[name]
	if s == nil {
		return errutil.ErrDependencyNotConfigured
	}
	return s.verify(ctx, Attempt{Login: probeLogin, Password: rand.Text()}).err
}
