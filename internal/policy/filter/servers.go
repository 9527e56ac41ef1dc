package filter

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	// usualTime is how long a filter may take for a message where nothing is said.
	usualTime = 30 * time.Second
	// connecting is how long a server has to take a connection before the next is asked.
	connecting = 3 * time.Second
	// mostFailures is how many looks in a row may fail before a server counts as dead that
	// takes connections: one message may take too long by its own fault.
	mostFailures = 5
	// avoided is how long a server that has failed is asked last.
	avoided = 10 * time.Second
	// A dead server is asked whether it is back after rests between shortestRest and
	// longestRest, as long as mail has wanted it within the last wanted.
	shortestRest = 250 * time.Millisecond
	longestRest  = 30 * time.Second
	wanted       = 5 * time.Minute
)

// ServersOptions say where a filter's program answers.
type ServersOptions struct {
	// Name is the filter's, for the log.
	Name string
	// Addresses are host:port or the path of a socket. The first that is well is asked.
	Addresses []string
	// Timeout is what all waiting for a message may take together; 0 means 30 s.
	Timeout time.Duration
	// TLS is nil for connections without; the server's name comes from its address.
	TLS *tls.Config
	// Dial connects to an address; nil: a net.Dialer does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Ping asks a server whether it is well. It is called in the background.
	Ping func(*Conn) error
	// Log gets what becomes of servers.
	Log *slog.Logger
}

// Servers are where a filter's program answers. A dead one costs the messages that find it
// so their time, and no other: it is asked in the background whether it is back, as long as
// there is mail for it. Many sessions use them at once.
type Servers struct {
	o   ServersOptions
	all []*server
}

// server is what is known of one.
type server struct {
	of      *Servers
	address string

	mu sync.Mutex
	// failed are the looks in a row that have, the last at a time. Nobody asks one that is
	// dead.
	failed int
	last   time.Time
	dead   bool
	// relapses count how often it has died since a look went well. After the second it gets
	// one message at a time, and trying says that it has one.
	relapses int
	trying   bool
	// wanted is when mail has last asked for it.
	wanted time.Time
}

// NewServers makes them. Nobody is asked yet.
func NewServers(o ServersOptions) *Servers {
	o.Timeout = cmp.Or(o.Timeout, usualTime)
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	s := &Servers{o: o}
	for _, a := range o.Addresses {
		s.all = append(s.all, &server{of: s, address: a})
	}
	return s
}

// Dial connects to the first server that is well. The connection ends with ctx. An error
// wraps ErrAway.
func (s *Servers) Dial(ctx context.Context) (*Conn, error) {
	var why []string
	for _, failed := range []bool{false, true} {
		for _, x := range s.all {
			if !x.take(failed) {
				continue
			}
			c, err := x.dial(ctx)
			if err == nil {
				return c, nil
			}
			if ctx.Err() != nil {
				x.release()
				return nil, ctx.Err()
			}
			x.lost(err, true)
			why = append(why, err.Error())
		}
	}
	if len(why) == 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(s.o.Addresses, ", "), ErrAway)
	}
	return nil, fmt.Errorf("%w: %s", ErrAway, strings.Join(why, "; "))
}

// Away tells of each server, by its address, whether it is out of service.
func (s *Servers) Away() iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for _, x := range s.all {
			x.mu.Lock()
			away := x.dead
			x.mu.Unlock()
			if !yield(x.address, away) {
				return
			}
		}
	}
}

// take reports whether a message may use the server, which has failed lately or not.
func (x *server) take(failed bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.wanted = time.Now()
	if x.dead || x.trying || (x.failed > 0 && time.Since(x.last) < avoided) != failed {
		return false
	}
	x.trying = x.relapses > 1
	return true
}

// dial connects.
func (x *server) dial(ctx context.Context) (*Conn, error) {
	within, cancel := context.WithTimeout(ctx, min(connecting, x.of.o.Timeout))
	defer cancel()
	network := "tcp"
	if strings.HasPrefix(x.address, "/") {
		network = "unix"
	}
	conn, err := x.of.o.Dial(within, network, x.address)
	if err == nil && x.of.o.TLS != nil {
		settings := x.of.o.TLS.Clone()
		settings.ServerName, _, _ = net.SplitHostPort(x.address)
		secure := tls.Client(conn, settings)
		if err = secure.HandshakeContext(within); err != nil {
			_ = conn.Close()
			err = fmt.Errorf("%s: %w", x.address, err)
		}
		conn = secure
	}
	if err != nil {
		return nil, err
	}
	c := &Conn{conn: conn, server: x}
	c.Begin(ctx)
	return c, nil
}

// release notes that a look was given up: nothing is known of the server.
func (x *server) release() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.trying = false
}

// well notes that a look went well.
func (x *server) well() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failed, x.relapses, x.trying = 0, 0, false
}

// lost notes that a look has failed by the server's fault. One that takes no connection is
// dead.
func (x *server) lost(why error, away bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.trying, x.last = false, time.Now()
	if x.failed++; x.dead || !away && x.failed < mostFailures && x.relapses < 2 {
		return
	}
	x.dead = true
	x.relapses++
	x.of.o.Log.Warn("filter server is unavailable", "filter", x.of.o.Name, "server", x.address, "error", why)
	go x.revive(x.relapses)
}

// revive asks whether the server is back, until it is, or no mail wants it any more: the
// next message tries it then.
func (x *server) revive(relapses int) {
	rest := time.Duration(0) // it may have been a single message's fault
	if relapses > 1 {
		rest = min(shortestRest<<min(relapses, 10), longestRest)
	}
	for {
		time.Sleep(rest)
		rest = min(max(2*rest, shortestRest), longestRest)
		err := x.ping()
		x.mu.Lock()
		unwanted := time.Since(x.wanted) > wanted
		if err == nil || unwanted {
			x.dead, x.failed = false, 0
		}
		x.mu.Unlock()
		if err == nil {
			x.of.o.Log.Info("filter server has recovered", "filter", x.of.o.Name, "server", x.address)
		}
		if err == nil || unwanted {
			return
		}
	}
}

// ping asks the server whether it is well.
func (x *server) ping() error {
	ctx, cancel := context.WithTimeout(context.Background(), min(2*connecting, x.of.o.Timeout))
	defer cancel()
	c, err := x.dial(ctx)
	if err != nil {
		return err
	}
	defer c.drop()
	if err = x.of.o.Ping(c); err == nil {
		err = ctx.Err()
	}
	return err
}

var (
	// ErrAway is wrapped by the error of a filter none of whose servers is there.
	ErrAway = errors.New("none of the filter's servers is available")
	// ErrRefused is wrapped where a server does not take a message, as none like it will.
	ErrRefused = errors.New("cannot scan the message")
	// errNonsense is wrapped where a server says what its protocol does not know.
	errNonsense = errors.New("invalid response")
)
