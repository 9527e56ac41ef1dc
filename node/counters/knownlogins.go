package counters

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"quorumta/cluster/counters"
	"quorumta/mail"
	"quorumta/security/clientlimit"
)

// Many applications can share one address, such as a NAT gateway, and many clients one account. Failed logins
// by some of them must not lock out the others, so an account is exempt from the failed-login limits at an
// address where it has logged in before. This is recorded in the cluster-wide counters, because a load
// balancer may send the next connection to any node.

const (
	// knownLoginPrefix starts the names of the counter sets for successful logins by address, for those by address
	// and account, and for the later failures of these.
	knownLoginPrefix = "known logins"
	knownAddresses   = knownLoginPrefix + ".addresses"
	knownAccounts    = knownLoginPrefix + ".accounts"
	knownStrikes     = knownLoginPrefix + ".strikes"
	// knownLoginTTL is how long a successful login is remembered.
	knownLoginTTL = 30 * 24 * time.Hour
	// maxStrikes failures within strikeWindow end an exemption, so that it does not allow unlimited guessing.
	maxStrikes   = 2
	strikeWindow = 24 * time.Hour
	// unreachableLimit is a limit that is never reached. Unlike no limit, it ranks these counts below real ones.
	unreachableLimit = 1 << 40
)

// addressKey returns the counter of the successful logins from client.
func addressKey(client netip.Addr) counters.Key {
	return counters.Key{Set: knownAddresses, Name: "from " + clientlimit.AddrKey(client)}
}

// accountKey returns the counter in set for an account at client.
func accountKey(set string, client netip.Addr, name string) counters.Key {
	return counters.Key{Set: set, Name: mail.FoldLogin(name) + " from " + clientlimit.AddrKey(client)}
}

// isKnownLoginCount reports whether x is one of the counts above, which operators do not need to see.
func isKnownLoginCount(x counters.Item) bool { return strings.HasPrefix(x.Set, knownLoginPrefix) }

// recordLogin records a successful login. If that fails, the account is merely not exempt.
func (s Shared) recordLogin(ctx context.Context, client netip.Addr, name string) {
	if s.Counters == nil {
		return
	}
	for _, key := range []counters.Key{addressKey(client), accountKey(knownAccounts, client, name)} {
		_, _ = s.Counters.Add(ctx, key, 1, knownLoginTTL, unreachableLimit)
	}
}

// recordStrike records a failed login if the account has logged in from client before.
func (s Shared) recordStrike(ctx context.Context, client netip.Addr, name string) {
	if s.hasCount(ctx, accountKey(knownAccounts, client, name), knownLoginTTL, 1) {
		_, _ = s.Counters.Add(ctx, accountKey(knownStrikes, client, name), 1, strikeWindow, -1) // fails only if ctx has ended
	}
}

// hasStrikes reports whether the account has at least n recent failures at client.
func (s Shared) hasStrikes(ctx context.Context, client netip.Addr, name string, n int64) bool {
	return s.hasCount(ctx, accountKey(knownStrikes, client, name), strikeWindow, n)
}

// clearStrikes forgets the account's failures at client.
func (s Shared) clearStrikes(ctx context.Context, client netip.Addr, name string) {
	_ = s.Reset(ctx, accountKey(knownStrikes, client, name)) // otherwise they expire
}

// isKnownAddress reports whether any account has logged in from client.
func (s Shared) isKnownAddress(ctx context.Context, client netip.Addr) bool {
	return client.IsValid() && s.hasCount(ctx, addressKey(client), knownLoginTTL, 1)
}

// isExempt reports whether the account has logged in from client and has not failed there repeatedly since.
func (s Shared) isExempt(ctx context.Context, client netip.Addr, name string) bool {
	return client.IsValid() && s.hasCount(ctx, accountKey(knownAccounts, client, name), knownLoginTTL, 1) &&
		!s.hasStrikes(ctx, client, name, maxStrikes) && ctx.Err() == nil
}

// hasCount reports whether a counter has reached n within the window.
func (s Shared) hasCount(ctx context.Context, key counters.Key, window time.Duration, n int64) bool {
	if s.Counters == nil {
		return false
	}
	used, err := s.Get(ctx, key, window)
	return err == nil && used >= n
}
