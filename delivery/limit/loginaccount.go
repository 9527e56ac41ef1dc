package limit

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// While mail waits, a rejected password is retried after firstLoginPause, after secondLoginPause and then every mailLoginPause.
	// Checks wait for checkLoginPause, which outlasts the usual window of an account lockout.
	firstLoginPause  = time.Minute
	secondLoginPause = 4 * time.Minute
	mailLoginPause   = 15 * time.Minute
	checkLoginPause  = time.Hour
	// headStart shortens a pause for the hosts and nodes that have not had the last try, so that they take turns.
	headStart = time.Minute
	// trustPeriod is how long after a success the credentials may be sent on several connections at once.
	trustPeriod = 5 * time.Second
)

// loginAccount is the state of one set of credentials.
type loginAccount struct {
	user string
	// turn holds a value during a login whose result others should wait for.
	turn chan struct{}
	// usedAt, acceptedAt and failedAt are the times of the last request, success and failure.
	usedAt, acceptedAt, failedAt time.Time

	// rejections holds the rejection of each host. newest is that of the host that was added last.
	rejections map[string]*LoginFailure
	newest     *LoginFailure
	// workingHost has accepted the password since the first rejection, which proves it right. It may be "".
	workingHost string
	// triedAt is when any node last sent the rejected password. triedHost is its host, or "" for another node.
	triedAt   time.Time
	triedHost string
	// peerAcceptedHost is a host at which another node has logged in, and that this node has yet to try.
	peerAcceptedHost string
	// retries counts the tries that have followed a pause. resumed is set if the next one need not wait.
	retries int
	resumed bool

	// outages holds the failures that are not rejections. They say nothing about other servers.
	outages map[loginServer]loginOutage
}

// loginServer is one address of a host.
type loginServer struct{ host, ip string }

// loginOutage is a series of temporary failures.
type loginOutage struct {
	*LoginFailure
	first, last time.Time
}

func newLoginAccount(user string) *loginAccount {
	return &loginAccount{user: user, turn: make(chan struct{}, 1), rejections: map[string]*LoginFailure{}, outages: map[loginServer]loginOutage{}}
}

// awaitTurn waits until no other login has the turn, and returns an idempotent function that passes it on.
func (a *loginAccount) awaitTurn(ctx context.Context) (end func()) {
	ctx, cancel := context.WithTimeout(ctx, maxTurnWait)
	defer cancel()
	select {
	case a.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-a.turn })
	case <-ctx.Done():
		return func() {}
	}
}

// admit returns the failure that forbids a login, or nil. retry is set if the login is charged to the budget. peerTried
// is when another node has last retried the user without success. A retry is recorded in the account, which starts the
// next pause.
func (a *loginAccount) admit(l Login, purpose Purpose, peerTried, now time.Time) (earlier *LoginFailure, retry bool) {
	requested := purpose.requested.After(a.failedAt)
	if o, ok := a.outages[loginServer{l.Host, l.IP}]; ok && !requested && now.Sub(o.last) < o.pause(purpose) {
		return o.LoginFailure, false
	}
	earlier = a.rejections[l.Host]
	if l.Host == a.peerAcceptedHost {
		a.peerAcceptedHost = ""
		return nil, false
	}
	if earlier == nil {
		if len(a.rejections) == 0 || a.workingHost != "" {
			return nil, false
		}
		// The first host may be at fault, so waiting mail may fail over to one more.
		if !purpose.check && len(a.rejections) == 1 && now.Sub(peerTried) >= mailLoginPause {
			return nil, true
		}
		earlier = a.newest
	}
	due := now.Sub(a.triedAt) >= a.pause(l.Host, purpose)
	if !due && !requested && !a.resumed {
		return earlier, false
	}
	if due {
		a.retries++
	}
	a.resumed = false
	a.triedAt = now
	a.triedHost = l.Host
	return nil, true
}

// pause returns how long after the last try a rejected password may be sent to a host.
func (a *loginAccount) pause(host string, purpose Purpose) time.Duration {
	pause := mailLoginPause
	switch {
	case purpose.check:
		pause = checkLoginPause
	case a.retries == 0:
		return firstLoginPause
	case a.retries == 1:
		return secondLoginPause
	}
	if host != a.triedHost {
		pause -= headStart
	}
	if a.rejections[host] == nil {
		pause -= headStart
	}
	return pause
}

// pause returns how long the next login waits. For mail, it doubles up to firstLoginPause.
func (o loginOutage) pause(purpose Purpose) time.Duration {
	if purpose.check {
		return mailLoginPause
	}
	return min(o.last.Sub(o.first), firstLoginPause)
}

// recordFailure records a failed login.
func (a *loginAccount) recordFailure(l Login, f *LoginFailure, now time.Time) {
	a.failedAt = now
	at := loginServer{l.Host, l.IP}
	if !f.Rejected {
		first := now
		if o, ok := a.outages[at]; ok {
			first = o.first
		}
		a.outages[at] = loginOutage{f, first, now}
		return
	}
	delete(a.outages, at)
	if len(a.rejections) == 0 || l.Host == a.workingHost {
		a.workingHost = ""
	}
	if a.rejections[l.Host] == nil {
		a.newest = f
		a.triedAt = now
		a.triedHost = l.Host
	}
	a.rejections[l.Host] = f
}

// recordSuccess records a successful login. If the host had rejected the password, the account has been repaired.
func (a *loginAccount) recordSuccess(l Login, now time.Time) {
	a.acceptedAt = now
	a.workingHost = l.Host
	delete(a.outages, loginServer{l.Host, l.IP})
	if a.rejections[l.Host] != nil {
		clear(a.rejections)
		a.retries = 0
		a.resumed = false
	}
}

// resume ends the pauses that failures at matching hosts have caused.
func (a *loginAccount) resume(matches func(host string) bool) {
	for host := range a.rejections {
		a.resumed = a.resumed || matches(host)
	}
	maps.DeleteFunc(a.outages, func(s loginServer, _ loginOutage) bool { return matches(s.host) })
}
