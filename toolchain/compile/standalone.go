package compile

import (
	"log/slog"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/dns"
	"quorumta/smtp"
)

// The functions in this file open what a configuration needs outside a running node. They record no metrics.

// OpenResolver returns the resolver of f, with an empty cache. The caller must close it.
func OpenResolver(f *config.File) (*dns.Resolver, error) {
	settings, err := DNS(f)
	if err != nil {
		return nil, err
	}
	return dns.New(settings, 0, noop.Meter{})
}

// OpenTables opens the lookup tables of f and binds its expressions to them. The caller must discard the result.
func OpenTables(f *config.File) (*OpenedTables, error) {
	cache, err := NewTableCache(noop.Meter{})
	if err != nil {
		return nil, err
	}
	return cache.Open(f)
}

// OpenLogins opens the authentication backends of f, for sessions whose logins are assumed. The caller must call release.
func OpenLogins(f *config.File) (logins *Logins, release func(), err error) {
	logins, err = NewLogins(slog.New(slog.DiscardHandler), noop.Meter{}, smtp.ClientAddr)
	if err != nil {
		return nil, nil, err
	}
	backends, err := logins.Open(f)
	if err != nil {
		return nil, nil, err
	}
	backends.ActivateTemporarily()
	return logins, backends.Discard, nil
}
