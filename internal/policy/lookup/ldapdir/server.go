package ldapdir

import (
	"context"
	"fmt"
	"sync"
	"time"

	"quorumta/internal/policy/lookup"
)

// server holds the connection pool and the health state of one LDAP server.
type server struct {
	url string
	// slots is a semaphore that limits the connections in use, and idle holds the unused ones.
	places chan struct{}
	idle   chan *conn

	mu sync.Mutex
	// failed is the time of the last failure, or zero if the server has responded since.
	failed time.Time
}

// avoidPeriod is how long a server is tried last after a failure.
const avoided = 30 * time.Second

func newServer(url string, connections int) *server {
	return &server{url: url, places: make(chan struct{}, connections), idle: make(chan *conn, connections)}
}

// setFailed records the time of a failure. The zero time clears it.
func (s *server) note(failed time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = failed
}

// failedRecently reports whether the server failed within avoidPeriod.
func (s *server) avoid(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.failed.IsZero() && now.Sub(s.failed) < avoided
}

// putIdle adds a connection to the pool, or closes it if the pool is full.
func (s *server) keep(c *conn) {
	select {
	case s.idle <- c:
	default:
		c.close()
	}
}

// closeIdle closes all idle connections.
func (s *server) drop() {
	for {
		select {
		case c := <-s.idle:
			c.close()
		default:
			return
		}
	}
}

// attempt is one try of an operation on a server.
type turn struct {
	*server
	// open allows an idle connection to be reused. It may be dead, because firewalls drop connections
	// silently.
	open bool
}

// planAttempts returns the attempts in order: first the healthy servers, then again with new connections those
// that had idle ones, and last the servers that failed recently.
func (s *Source) turns(now time.Time) []turn {
	var first, again, last []turn
	for _, server := range s.servers {
		switch open := len(server.idle) > 0; {
		case server.avoid(now):
			last = append(last, turn{server, false})
		case open:
			again = append(again, turn{server, false})
			fallthrough
		default:
			first = append(first, turn{server, open})
		}
	}
	return append(append(first, again...), last...)
}

// markSlow handles a late response: it closes the idle connections, and records a failure if the attempt
// required a new connection.
func (t turn) late() {
	t.drop()
	if !t.open {
		t.note(time.Now())
	}
}

// run runs q, updates the server's health state and sends the result to answers.
func (t turn) search(ctx context.Context, q question, answers chan<- said) {
	values, err := q(ctx, t)
	switch {
	case err == nil, lookup.IsRefused(err):
		t.note(time.Time{})
	case ctx.Err() == nil:
		t.note(time.Now())
	}
	answers <- said{values, err}
}

// acquireSlot waits until the server is below its connection limit. Calling leave releases the slot.
func (s *server) place(ctx context.Context) (leave func(), err error) {
	select {
	case s.places <- struct{}{}:
		return func() { <-s.places }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: all connections are in use: %w", s.url, ctx.Err())
	}
}

// runSearch runs a search on the server. If a reused connection fails, it retries once on a new one.
func (t turn) question(ctx context.Context, s *Source, filter string) ([]string, error) {
	leave, err := t.place(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	for open := t.open; ; open = false {
		c, reused, err := t.connection(ctx, s, open)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.url, err)
		}
		values, err := c.find(ctx, &s.o, filter)
		if err == nil || lookup.IsRefused(err) {
			t.keep(c)
			return values, err
		}
		c.close()
		if !reused || ctx.Err() != nil { // otherwise the server may have closed the idle connection
			return nil, fmt.Errorf("%s: %w", t.url, err)
		}
	}
}

// connection returns an idle connection if open is true and there is one, and otherwise a new one.
func (t turn) connection(ctx context.Context, s *Source, open bool) (c *conn, reused bool, err error) {
	for open {
		select {
		case c := <-t.idle:
			if c.IsClosing() {
				continue
			}
			return c, true, nil
		default:
			open = false
		}
	}
	c, err = s.dial(ctx, t.url, s.o.BindDN)
	return c, false, err
}
