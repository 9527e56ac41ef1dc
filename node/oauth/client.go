package oauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/delivery/egress"
	"quorumta/internal/timeutil"
)

const (
	// checkInterval is the longest interval between reads of a client's files. pollInterval is the retry
	// interval while waiting for another node or after an error, and the minimum time between two tokens.
	checkInterval = 10 * time.Second
	pollInterval  = time.Second
	// A lease is respected for leaseDuration. Its request starts within leaseStartWindow or not at all.
	leaseStartWindow = 10 * time.Second
	leaseDuration    = leaseStartWindow + egress.OAuthTimeout + 5*time.Second
	// After a failed request all nodes back off exponentially from minBackoff to maxBackoff. As the token
	// nears expiry the pause shrinks again, down to expiryBackoff.
	minBackoff    = time.Second
	expiryBackoff = 5 * time.Second
	maxBackoff    = time.Minute
	// retestInterval is how often a node retries changed credentials that have failed while others' work.
	retestInterval = 5 * time.Minute
	// logDelay is how long an error from the cluster must persist to be logged. A restarted node cannot read
	// its token until it has caught up.
	logDelay = 5 * time.Second
	// stopGrace is how long a stopping node may take to finish a request and save its result.
	stopGrace = 5 * time.Second
)

// status is the part of a client's state that other goroutines can read.
type status struct {
	// record comes from the store with this name.
	tokenRecord
	store string
	// readErr is the error from the client's files, and lastErr the error from the cluster.
	readErr, lastErr error
	// rejectedSerial is the Serial of a token that a next hop rejected on this node. retry skips the backoff.
	rejectedSerial uint64
	retry          bool
	// testError is the error that this node's changed credentials got. It remains even if another node renews
	// the token.
	testError string
}

// problem returns why the token cannot be renewed, or "".
func (s *status) problem() string {
	if err := cmp.Or(s.readErr, s.lastErr); err != nil {
		return err.Error()
	}
	return cmp.Or(s.Error, s.testError)
}

// client keeps one OAuth token fresh.
type client struct {
	*Manager
	name     string
	settings egress.OAuthClient
	wake     chan struct{}

	// store, lease and leaseSeenAt belong to run. store is nil until the files have been read. lease is the unused
	// lease last requested, at leaseSeenAt.
	store       *recordStore
	lease       lease
	leaseSeenAt time.Time
	// digest and testAt also belong to run. digest identifies the credentials last read. Unless they are known
	// to work, testAt is when to request a token with them; otherwise it is zero.
	digest string
	testAt time.Time
	// awaitedSerial and awaitedSince also belong to run. Another node has had a record with that Serial since then.
	awaitedSerial uint64
	awaitedSince  time.Time

	// localToken is the token from obtainLocalToken, which is renewed at localTokenDue. localTokenLock guards both.
	localToken     tokenRecord
	localTokenDue  time.Time
	localTokenLock chan struct{}

	statusMu sync.Mutex // guards the rest
	status   status
	updated  chan struct{} // closed and replaced on each update
}

// newClient returns a client for one token. It does nothing until run is called.
func newClient(k *Manager, name string, settings egress.OAuthClient) *client {
	return &client{
		Manager: k, name: name, settings: settings, wake: make(chan struct{}, 1), updated: make(chan struct{}), localTokenLock: make(chan struct{}, 1),
	}
}

// run renews the token as needed until ctx ends.
func (c *client) run(ctx context.Context) {
	requestCtx, cancelRequests := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelRequests()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancelRequests) })()
	var failingSince time.Time
	logged := false
	for ctx.Err() == nil {
		changed := c.o.Cluster.MapChanged()
		start := time.Now()
		wait, err := c.step(ctx, requestCtx)
		if errors.Is(err, control.ErrVersionConflict) {
			err = nil // another node was faster
		}
		c.updateStatus(func(s *status) { s.lastErr = err })
		switch {
		case err == nil, errors.Is(err, control.ErrBootstrapping):
			failingSince = time.Time{}
			logged = false
		case failingSince.IsZero():
			failingSince = start
		case !logged && time.Since(failingSince) >= logDelay && ctx.Err() == nil:
			c.o.Log.Warn("OAuth token renewal is temporarily unavailable", "token", c.name, "error", err)
			logged = true
		}
		timer := time.NewTimer(min(wait, checkInterval))
		select {
		case <-changed:
		case <-c.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// step performs the next step of renewal and returns the time until the next one. A token request and the
// saving of its result use requestCtx; everything else uses ctx.
func (c *client) step(ctx, requestCtx context.Context) (wait time.Duration, err error) {
	credentials, readErr := c.settings.Load()
	if readErr == nil && (c.store == nil || c.store.name != credentials.Name()) {
		c.store = openStore(&c.o, credentials.Name())
		c.updateStatus(func(s *status) { s.rejectedSerial = 0 })
	}
	c.updateStatus(func(s *status) { s.readErr = readErr })
	if c.store == nil {
		return pollInterval, nil
	}
	err = c.store.read(ctx)
	if c.settings.Grant == egress.GrantRefreshToken {
		c.store.updateCopy()
	}
	if readErr == nil && c.isLastNode() {
		return c.renewAlone(requestCtx, credentials, err)
	}
	c.publishStatus()
	switch {
	case err != nil:
		return pollInterval, err
	case c.store.unsaved != nil:
		return pollInterval, c.store.save(requestCtx)
	case readErr != nil:
		return pollInterval, nil
	}
	c.scheduleTest(credentials.Digest())
	// This node has just won the lease, so it makes the request.
	if (c.lease != lease{}) && c.lease == c.store.committed.Lease && time.Since(c.leaseSeenAt) < leaseStartWindow {
		c.lease = lease{}
		result := c.requestToken(requestCtx, credentials, c.store.committed)
		c.finishTest(result.Error)
		c.store.stageResult(result)
		c.publishStatus()
		return pollInterval, c.store.save(requestCtx)
	}
	s, _ := c.currentStatus()
	record := c.store.committed
	record.Rejected = record.Rejected || (s.rejectedSerial != 0 && s.rejectedSerial == record.Serial)
	if wait := c.untilDue(&record, s.retry); wait > 0 {
		return wait, nil
	}
	if c.askForNewerToken(ctx) {
		return pollInterval, nil
	}
	return pollInterval, c.acquireLease(ctx, record)
}

// isPaused reports whether the client must make no request. Other grants use nothing up, so they continue.
func (c *client) isPaused() bool {
	return c.settings.Grant == egress.GrantRefreshToken && c.o.IsSilent != nil && c.o.IsSilent()
}

// scheduleTest makes the token due if the credentials have changed, so that a mistake is reported while the old
// token still has time left. Credentials that obtained the current token need no test.
func (c *client) scheduleTest(digest string) {
	r := &c.store.committed
	changed := digest != c.digest
	switch {
	case digest == r.CredentialsDigest, c.digest == "" && r.CredentialsDigest == "":
		c.finishTest("")
	case changed:
		c.testAt = time.Now()
		c.updateStatus(func(s *status) { s.testError = "" })
	}
	if changed && c.digest != "" { // not at startup, or a crash loop would bypass the backoff
		c.updateStatus(func(s *status) { s.retry = true })
	}
	c.digest = digest
}

// finishTest records the result of a pending test of the credentials. failure is "" if they work.
func (c *client) finishTest(failure string) {
	if c.testAt.IsZero() {
		return
	}
	c.testAt = time.Time{}
	if failure != "" {
		c.testAt = time.Now().Add(retestInterval)
	}
	c.updateStatus(func(s *status) { s.testError = failure })
}

// publishStatus copies the newest record to the status. The cluster's record may lag briefly after this node has
// saved one.
func (c *client) publishStatus() {
	r := c.store.newest()
	name := c.store.name
	c.updateStatus(func(s *status) {
		if r.Serial >= s.Serial || name != s.store {
			s.tokenRecord = r
			s.store = name
		}
		s.retry = s.retry && r.Error != ""
	})
}

// untilDue returns how long this node should wait before it tries to acquire the lease for a token request. Zero or
// less means now. retry skips the backoff after a failure.
func (c *client) untilDue(r *tokenRecord, retry bool) time.Duration {
	recordAge := time.Since(c.store.seenAt)
	now := c.o.Now()
	switch {
	case c.isPaused():
		return pollInterval
	case r.Lease != lease{}:
		// A node that seems dead may only be slow, and a refresh token may be single-use. Take over its lease
		// early only if mail would otherwise be delayed.
		urgent := r.Rejected || r.Expires.Sub(now) < 2*leaseDuration
		restarted := r.Lease.Node == c.o.Name && r.Lease.Process != c.runID
		if restarted || r.Lease == c.lease || (urgent && r.Lease.Node != c.o.Name && !c.o.IsAlive(r.Lease.Node)) {
			return 0
		}
		return min(leaseDuration-recordAge, pollInterval)
	case r.Error != "" && retry:
		return 0
	case r.Error != "" && r.FailedNode == c.o.Name:
		return r.Backoff + r.Backoff/4 - recordAge // let others go first, in case the problem is local
	case r.Error != "":
		return r.Backoff - recordAge
	case r.Rejected || r.AccessToken == "", !c.testAt.IsZero() && !time.Now().Before(c.testAt):
		return 0
	}
	// Renew the token after half of its lifetime.
	halfLifetime := r.Expires.Sub(r.RequestedAt) / 2
	elapsed := now.Sub(r.RequestedAt)
	// The token is at least as old as the record, even if it was requested under a clock that was far ahead.
	// Small differences are ignored, or the node with the slowest clock would renew as early as the others.
	if recordAge-elapsed > halfLifetime/2 {
		elapsed = recordAge
	}
	return max(halfLifetime-elapsed, pollInterval-recordAge)
}

// acquireLease tries to write this node's lease into the record. The next step sees whether it won.
func (c *client) acquireLease(ctx context.Context, r tokenRecord) error {
	if err := c.o.Cluster.Map().CheckItemsSupported(); err != nil {
		return err
	}
	// The last requested lease may be committed but not yet visible in the map.
	if c.lease == (lease{}) || c.lease == r.Lease || time.Since(c.leaseSeenAt) >= leaseStartWindow {
		c.lease = lease{Node: c.o.Name, Process: c.runID, ID: rand.Text()}
		c.leaseSeenAt = time.Now()
	}
	r.Lease = c.lease
	c.updateStatus(func(s *status) { s.retry = false })
	return c.store.write(ctx, r)
}

// requestToken requests a token and returns the record that follows r, with a backoff if it failed.
func (c *client) requestToken(ctx context.Context, credentials *egress.OAuthCredentials, r tokenRecord) tokenRecord {
	if c.o.Transport != nil {
		credentials.Transport = c.o.Transport
	}
	now := c.o.Now()
	token, err := credentials.RequestToken(ctx, r.RefreshToken, now)
	result := "granted"
	if err != nil {
		result = "failed"
	}
	c.requests.Add(ctx, 1, metric.WithAttributes(attribute.String("token", c.name), attribute.String("result", result)))
	if err == nil {
		c.o.Log.Info("OAuth token renewed", "token", c.name, "expires", now.Add(token.Lifetime), "rejected", r.Rejected)
		return tokenRecord{
			Serial: r.Serial + 1, AccessToken: token.Access, RefreshToken: token.Refresh, RequestedAt: now, Expires: now.Add(token.Lifetime),
			CredentialsDigest: credentials.Digest(), Replacement: r.Rejected,
		}
	}
	// Even a failed request may have replaced the refresh token.
	if r.RefreshToken != token.Refresh {
		r.Serial++
		r.RefreshToken = token.Refresh
	}
	r.Backoff = timeutil.Backoff{Min: minBackoff, Max: maxBackoff}.Delay(r.Failures)
	if remaining := r.Expires.Sub(c.o.Now()); remaining > 0 {
		r.Backoff = min(r.Backoff, max(remaining/4, expiryBackoff))
	}
	if failure, ok := errors.AsType[*egress.OAuthError](err); ok {
		r.Backoff = max(r.Backoff, failure.RetryAfter)
	}
	r.Error = err.Error()
	r.FailedNode = c.o.Name
	r.Failures++
	r.Lease = lease{}
	c.o.Log.Error("failed to renew OAuth token; mail will be deferred once the current token expires",
		"token", c.name, "expires", r.Expires, "again_after", r.Backoff.String(), "error", err)
	return r
}

// updateStatus changes the status and wakes the goroutines that wait for it.
func (c *client) updateStatus(change func(*status)) {
	c.statusMu.Lock()
	defer c.statusMu.Unlock()
	change(&c.status)
	close(c.updated)
	c.updated = make(chan struct{})
}

// currentStatus returns the status and a channel that is closed on its next update.
func (c *client) currentStatus() (status, <-chan struct{}) {
	c.statusMu.Lock()
	defer c.statusMu.Unlock()
	return c.status, c.updated
}

// awaitStatus returns the status once done reports true, after maxWait, or when ctx ends.
func (c *client) awaitStatus(ctx context.Context, done func(*status) bool) status {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for {
		s, updated := c.currentStatus()
		if done(&s) {
			return s
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return s
		}
	}
}
