package hopcheck

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"time"

	"quorumta/delivery/site"
	"quorumta/delivery/smtpc/sasl"
	"quorumta/delivery/transport"
)

// Checks do not send credentials for rejectedPause after a 5xx reply, which outlasts the usual window of an account
// lockout, and for failedPause after any other failure of AUTH.
const (
	rejectedPause = time.Hour
	failedPause   = 15 * time.Minute
)

// loginGuard keeps tests and checks from locking an account. It uses the same credentials for one login at a time, and
// withholds them from all hops after a failure, since these may share the account.
type loginGuard struct {
	mu sync.Mutex // guards accounts and account.users
	// accounts is keyed by a hash of the credentials, so a new password is tried at once.
	accounts map[[sha256.Size]byte]*account
}

// account is the state of one set of credentials.
type account struct {
	// users counts the logins that are running or waiting.
	users int
	// turn holds a value during a login. Its holder owns rejected.
	turn     chan struct{}
	rejected *rejection
}

// paused reports whether the credentials have failed recently.
func (a *account) paused() bool { return a.rejected != nil && time.Now().Before(a.rejected.until) }

// rejection is a failed login.
type rejection struct {
	hop       string
	failure   site.Failure
	at, until time.Time
}

// Error implements error.
func (r *rejection) Error() string {
	return "not tried, to avoid locking the account: the same credentials have failed at " + r.hop
}

// loginAttempt is a login that a test or a check wants to make.
type loginAttempt struct {
	credentials sasl.Login
	hop         string
	// requested is when an operator asked for it, and worked is when delivery last logged in at the hop. Either
	// overrides an earlier rejection.
	requested, worked time.Time
}

func newLoginGuard() *loginGuard {
	return &loginGuard{accounts: map[[sha256.Size]byte]*account{}}
}

// acquire returns the state of the credentials. The caller must release it.
func (g *loginGuard) acquire(c sasl.Login) *account {
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", c.User, c.Password, c.Token, c.Mechanisms))
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.accounts[key] == nil {
		g.accounts[key] = &account{turn: make(chan struct{}, 1)}
	}
	g.accounts[key].users++
	return g.accounts[key]
}

// release ends a use of a, and drops the accounts that have nothing to remember.
func (g *loginGuard) release(a *account) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a.users--
	maps.DeleteFunc(g.accounts, func(_ [sha256.Size]byte, a *account) bool { return a.users == 0 && !a.paused() })
}

// try calls send and returns its error, or else returns the *rejection that forbids the attempt.
func (g *loginGuard) try(a loginAttempt, send func() error) error {
	state := g.acquire(a.credentials)
	defer g.release(state)
	state.turn <- struct{}{} // sessionTimeout limits the holder
	defer func() { <-state.turn }()
	earlier := state.rejected
	if state.paused() && !a.requested.After(earlier.at) && !a.worked.After(earlier.at) {
		return earlier
	}
	err := send()
	if err == nil {
		if earlier != nil && (earlier.hop == a.hop || a.requested.After(earlier.at)) {
			state.rejected = nil
		}
		return nil
	}
	r := &rejection{hop: a.hop, failure: site.SessionFailure(transport.Peer{}, err), at: time.Now()}
	r.failure.Reply.Text = "login as " + a.credentials.User + ": " + r.failure.Reply.Text
	r.until = r.at.Add(failedPause)
	if r.failure.Reply.Permanent() {
		r.until = r.at.Add(rejectedPause)
	}
	state.rejected = r
	return err
}
