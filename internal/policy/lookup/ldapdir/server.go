package ldapdir

import (
	"context"
	"fmt"
	"sync"
	"time"

	"quorumta/internal/policy/lookup"
)

// server is one that can be asked.
type server struct {
	url string
	// places has one for each connection; idle are those that nobody uses.
	places chan struct{}
	idle   chan *conn

	mu sync.Mutex
	// failed is when it did last; zero where it has answered since.
	failed time.Time
}

// avoided is how long a server that has failed is asked last.
const avoided = 30 * time.Second

func newServer(url string, connections int) *server {
	return &server{url: url, places: make(chan struct{}, connections), idle: make(chan *conn, connections)}
}

func (s *server) note(failed time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = failed
}

func (s *server) avoid(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.failed.IsZero() && now.Sub(s.failed) < avoided
}

// keep has a connection wait for the next question.
func (s *server) keep(c *conn) {
	select {
	case s.idle <- c:
	default:
		c.close()
	}
}

// drop closes the connections that wait.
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

// turn is a server that is to be asked.
type turn struct {
	*server
	// open: over a connection that waits. It may lead nowhere: nobody is told when
	// a firewall forgets one.
	open bool
}

// turns are the servers in the order in which they are asked: those last that
// have failed a moment ago, and before them once more, by new connections, those
// that are asked over old ones.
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

// late says that the server has not answered soon.
func (t turn) late() {
	t.drop()
	if !t.open {
		t.note(time.Now())
	}
}

// search asks the server, and tells who waits for an answer.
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

// place waits for one of the connections that a server may have at once. leave gives it
// back.
func (s *server) place(ctx context.Context) (leave func(), err error) {
	select {
	case s.places <- struct{}{}:
		return func() { <-s.places }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: all connections are in use: %w", s.url, ctx.Err())
	}
}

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
		if !reused || ctx.Err() != nil { // else the server may have closed it meanwhile
			return nil, fmt.Errorf("%s: %w", t.url, err)
		}
	}
}

// connection is one that waits, if such a one will do, or a new one.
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
