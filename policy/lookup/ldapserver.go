package lookup

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// ldapServer holds the connection pool and the health state of one LDAP server.
type ldapServer struct {
	url string
	// slots is a semaphore that limits the connections in use, and idle holds the unused ones.
	slots chan struct{}
	idle  chan *ldapConn

	mu sync.Mutex
	// failedAt is the time of the last failure, or zero if the server has responded since.
	failedAt time.Time
}

// avoidPeriod is how long a server is tried last after a failure.
const avoidPeriod = 30 * time.Second

func newLDAPServer(url string, connections int) *ldapServer {
	return &ldapServer{url: url, slots: make(chan struct{}, connections), idle: make(chan *ldapConn, connections)}
}

// setFailed records the time of a failure. The zero time clears it.
func (s *ldapServer) setFailed(failed time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failedAt = failed
}

// failedRecently reports whether the server failed within avoidPeriod.
func (s *ldapServer) failedRecently(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.failedAt.IsZero() && now.Sub(s.failedAt) < avoidPeriod
}

// putIdle adds a connection to the pool, or closes it if the pool is full.
func (s *ldapServer) putIdle(c *ldapConn) {
	select {
	case s.idle <- c:
	default:
		c.close()
	}
}

// closeIdle closes all idle connections.
func (s *ldapServer) closeIdle() {
	for {
		select {
		case c := <-s.idle:
			c.close()
		default:
			return
		}
	}
}

// ldapAttempt is one try of an operation on a server.
type ldapAttempt struct {
	*ldapServer
	// mayReuse allows an idle connection to be reused. It may be dead, because firewalls drop connections
	// silently.
	mayReuse bool
}

// planAttempts returns the attempts in order: first the healthy servers, then again with new connections those
// that had idle ones, and last the servers that failed recently.
func (s *LDAPSource) planAttempts(now time.Time) []ldapAttempt {
	var first, retries, last []ldapAttempt
	for _, server := range s.servers {
		switch open := len(server.idle) > 0; {
		case server.failedRecently(now):
			last = append(last, ldapAttempt{server, false})
		case open:
			retries = append(retries, ldapAttempt{server, false})
			fallthrough
		default:
			first = append(first, ldapAttempt{server, open})
		}
	}
	return append(append(first, retries...), last...)
}

// markSlow handles a late response: it closes the idle connections, and records a failure if the attempt
// required a new connection.
func (a ldapAttempt) markSlow() {
	a.closeIdle()
	if !a.mayReuse {
		a.setFailed(time.Now())
	}
}

// run runs q, updates the server's health state and sends the result to answers.
func (a ldapAttempt) run(ctx context.Context, q ldapOperation, results chan<- searchResult) {
	values, err := q(ctx, a)
	switch {
	case err == nil, IsQueryError(err):
		a.setFailed(time.Time{})
	case ctx.Err() == nil:
		a.setFailed(time.Now())
	}
	results <- searchResult{values, err}
}

// acquireSlot waits until the server is below its connection limit. The caller then counts toward that limit until it
// calls release.
func (s *ldapServer) acquireSlot(ctx context.Context) (release func(), err error) {
	select {
	case s.slots <- struct{}{}:
		return func() { <-s.slots }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: all connections are in use, and none became free in time: %w", s.url, ctx.Err())
	}
}

// runSearch runs a search on the server. If a reused connection fails, it retries once on a new one.
func (a ldapAttempt) runSearch(ctx context.Context, s *LDAPSource, filter string) ([]string, error) {
	release, err := a.acquireSlot(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	for mayReuse := a.mayReuse; ; mayReuse = false {
		c, reused, err := a.connection(ctx, s, mayReuse)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", a.url, err)
		}
		values, err := c.find(ctx, &s.o, filter)
		if err == nil || IsQueryError(err) {
			a.putIdle(c)
			return values, err
		}
		c.close()
		if !reused || ctx.Err() != nil { // otherwise the server may have closed the idle connection
			return nil, fmt.Errorf("%s: %w", a.url, err)
		}
	}
}

// connection returns an idle connection if mayReuse is true and there is one, and otherwise a new one.
func (a ldapAttempt) connection(ctx context.Context, s *LDAPSource, mayReuse bool) (c *ldapConn, reused bool, err error) {
	for mayReuse {
		select {
		case c := <-a.idle:
			if c.IsClosing() {
				continue
			}
			return c, true, nil
		default:
			mayReuse = false
		}
	}
	c, err = s.dial(ctx, a.url, s.o.BindDN)
	return c, false, err
}
