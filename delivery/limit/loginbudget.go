package limit

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	// maxTurnWait is how long a login waits for the result of another one, which may be hanging at another host.
	maxTurnWait = 15 * time.Second
	// idleAccountTTL is how long unused credentials are remembered.
	idleAccountTTL = 2 * checkLoginPause
)

// Login describes one attempt to log in.
type Login struct {
	User string
	// Secrets holds everything else whose change makes a new attempt worthwhile.
	Secrets []string
	// Host is the server's name and port, and IP its address.
	Host, IP string
}

// LoginFailure is a failed login.
type LoginFailure struct {
	Err error
	// Rejected is set if the server has permanently rejected a password.
	Rejected bool
	// Host is set by Try to the Login.Host at which the failure occurred.
	Host string
}

// Purpose says why logins are made. The zero value stands for mail that is waiting.
type Purpose struct {
	check     bool
	requested time.Time
}

// WithCheckLogin returns the purpose of logins that no mail is waiting for, which are repeated less often.
func WithCheckLogin() Purpose { return Purpose{check: true} }

// WithOperatorLogin returns the purpose of a command that an operator gives now, which may add one failure per set of
// credentials.
func WithOperatorLogin() Purpose { return Purpose{check: true, requested: time.Now()} }

// LoginBudget holds the failed logins of a process. It is safe for concurrent use.
//
// Delivery, next hop checks and alert mail share one LoginBudget. Each node may have a password rejected once,
// because nodes can have different passwords. All later tries are announced to the other nodes and count for the
// whole cluster (loginpeers.go). The state is in memory and is keyed by the credentials, so changed ones are tried
// at once.
type LoginBudget struct {
	// announce sends a notice to the other nodes.
	announce func(context.Context, loginNotice)

	mu       sync.Mutex // guards the fields below, and all accounts
	accounts map[[sha256.Size]byte]*loginAccount
	// peerTries holds the time of another node's last unsuccessful retry, by user.
	peerTries map[string]time.Time
	sweptAt   time.Time
}

// NewLoginBudget returns a LoginBudget without failures.
func NewLoginBudget() *LoginBudget {
	return &LoginBudget{
		announce: func(context.Context, loginNotice) {}, accounts: map[[sha256.Size]byte]*loginAccount{},
		peerTries: map[string]time.Time{},
	}
}

// Try calls send and returns its result, which is nil for a success. If the budget is spent, it returns an earlier
// failure of the same credentials instead.
func (b *LoginBudget) Try(ctx context.Context, l Login, purpose Purpose, send func() *LoginFailure) *LoginFailure {
	a := b.accountOf(l)
	endTurn := a.awaitTurn(ctx)
	defer endTurn()

	b.mu.Lock()
	now := time.Now()
	earlier, retry := a.admit(l, purpose, b.peerTries[l.User], now)
	trusted := !retry && now.Sub(a.acceptedAt) < trustPeriod
	b.mu.Unlock()
	switch {
	case earlier != nil:
		return earlier
	case trusted:
		endTurn()
	case retry:
		b.announce(ctx, loginNotice{User: l.User, Host: l.Host})
	}

	failure := send()
	b.record(a, l, failure)
	if retry && failure == nil {
		b.announce(ctx, loginNotice{User: l.User, Host: l.Host, Accepted: true})
	}
	return failure
}

// Resume allows one more try with the credentials that have failed at a matching Login.Host.
func (b *LoginBudget) Resume(matches func(host string) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range b.accounts {
		a.resume(matches)
	}
}

// record stores the result of a login.
func (b *LoginBudget) record(a *loginAccount, l Login, failure *LoginFailure) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if failure != nil {
		failure.Host = l.Host
		a.recordFailure(l, failure, now)
		return
	}
	a.recordSuccess(l, now)
}

// accountOf returns the state of a login's credentials.
func (b *LoginBudget) accountOf(l Login) *loginAccount {
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q", l.User, l.Secrets))
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.sweepLocked(now)
	if b.accounts[key] == nil {
		b.accounts[key] = newLoginAccount(l.User)
	}
	b.accounts[key].usedAt = now
	return b.accounts[key]
}

// sweepLocked deletes the state that has not been used for idleAccountTTL.
func (b *LoginBudget) sweepLocked(now time.Time) {
	if now.Sub(b.sweptAt) < checkLoginPause {
		return
	}
	b.sweptAt = now
	maps.DeleteFunc(b.accounts, func(_ [sha256.Size]byte, a *loginAccount) bool { return now.Sub(a.usedAt) > idleAccountTTL })
	for _, a := range b.accounts {
		maps.DeleteFunc(a.outages, func(_ loginServer, o loginOutage) bool { return now.Sub(o.last) > idleAccountTTL })
	}
	maps.DeleteFunc(b.peerTries, func(_ string, at time.Time) bool { return now.Sub(at) > idleAccountTTL })
}
