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

	"quorumta/internal/textfile"
	"quorumta/internal/timeutil"
)

const (
	// defaultTimeout is the default time limit of a filter per message.
	defaultTimeout = 30 * time.Second
	// connectTimeout is how long a connection attempt may take before the next server is tried.
	connectTimeout = 3 * time.Second
	// maxFailures is the number of consecutive failed scans after which a server that accepts connections is
	// considered down. A single failure may be caused by the message.
	maxFailures = 5
	// avoidPeriod is how long a server is tried last after a failure.
	avoidPeriod = 10 * time.Second
	// A server that is down is probed at intervals from minBackoff to maxBackoff, as long as mail has needed
	// it within demandWindow.
	minBackoff   = 250 * time.Millisecond
	maxBackoff   = 30 * time.Second
	demandWindow = 5 * time.Minute
)

// ServersOptions configures the servers of a filter.
type ServersOptions struct {
	// Name is the filter's name, for the log.
	Name string
	// Addresses lists host:port pairs or socket paths. The first healthy server is used.
	Addresses []string
	// Timeout limits the total wait per message. 0 means 30 s.
	Timeout time.Duration
	// TLS is nil for plaintext connections. The server name is taken from the address.
	TLS *tls.Config
	// Dial connects to an address. The default is a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Ping checks a server's health. It is called in the background.
	Ping func(*Conn) error
	// Log receives changes of server availability.
	Log *slog.Logger
}

// Servers provides failover among a filter's servers. It is safe for concurrent use. A server that is down
// delays only the messages that discover the failure. It is then probed in the background while there is mail
// for it.
type Servers struct {
	o           ServersOptions
	servers     []*server
	systemRoots textfile.SystemRoots
}

// server holds the health state of one address.
type server struct {
	owner   *Servers
	address string

	mu sync.Mutex
	// failures counts consecutive failures, and last is the time of the latest. No mail is sent to a dead
	// server.
	failures     int
	lastFailedAt time.Time
	isDown       bool
	// timesMarkedDown counts how often the server was marked dead since its last success. From the second time it
	// gets one message at a time, and probing reports that it has one.
	timesMarkedDown int
	probing         bool
	// scanErr is set if failed scans, rather than a failed connection, last marked the server dead.
	scanErr error
	// lastNeededAt is when mail last needed the server.
	lastNeededAt time.Time
}

// NewServers returns the Servers for o, without connecting to any.
func NewServers(o ServersOptions) *Servers {
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	s := &Servers{o: o}
	for _, a := range o.Addresses {
		s.servers = append(s.servers, &server{owner: s, address: a})
	}
	return s
}

// Dial connects to the first healthy server. The connection is closed when ctx ends. If no server is
// available, the error wraps ErrUnavailable.
func (s *Servers) Dial(ctx context.Context) (*Conn, error) {
	var reason []string
	for _, failed := range []bool{false, true} {
		for _, x := range s.servers {
			if !x.tryAcquire(failed) {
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
			x.recordFailure(err, true)
			reason = append(reason, err.Error())
		}
	}
	if len(reason) == 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(s.o.Addresses, ", "), ErrUnavailable)
	}
	return nil, fmt.Errorf("%w: %s", ErrUnavailable, strings.Join(reason, "; "))
}

// Down yields each server's address and whether it is down.
func (s *Servers) Down() iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for _, x := range s.servers {
			x.mu.Lock()
			down := x.isDown
			x.mu.Unlock()
			if !yield(x.address, down) {
				return
			}
		}
	}
}

// tryAcquire reports whether a message may use the server, and records that it is needed. recentlyFailed selects
// servers that have failed within avoidPeriod, as opposed to those that have not. A server that has been marked down
// repeatedly gets only one message until that one's result is known.
func (s *server) tryAcquire(recentlyFailed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastNeededAt = time.Now()
	if s.isDown || s.probing || (s.failures > 0 && time.Since(s.lastFailedAt) < avoidPeriod) != recentlyFailed {
		return false
	}
	s.probing = s.timesMarkedDown > 1
	return true
}

// dial connects to the server, with a TLS handshake if configured.
func (s *server) dial(ctx context.Context) (*Conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, min(connectTimeout, s.owner.o.Timeout))
	defer cancel()
	network := "tcp"
	if strings.HasPrefix(s.address, "/") {
		network = "unix"
	}
	conn, err := s.owner.o.Dial(dialCtx, network, s.address)
	if err == nil && s.owner.o.TLS != nil {
		settings := s.owner.o.TLS.Clone()
		settings.ServerName, _, _ = net.SplitHostPort(s.address)
		if settings.RootCAs == nil {
			settings.RootCAs = s.owner.systemRoots.Pool()
		}
		secure := tls.Client(conn, settings)
		err = secure.HandshakeContext(dialCtx)
		if err != nil {
			_ = conn.Close()
			err = fmt.Errorf("%s: %w", s.address, err)
		}
		conn = secure
	}
	if err != nil {
		return nil, err
	}
	c := &Conn{conn: conn, server: s}
	c.Begin(ctx)
	return c, nil
}

// release records that a scan was abandoned without showing whether the server is healthy.
func (s *server) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probing = false
}

// recordSuccess resets the server's failure counts.
func (s *server) recordSuccess() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = 0
	s.timesMarkedDown = 0
	s.probing = false
	s.scanErr = nil
}

// recordFailure counts a failure. The server is marked down and probed in the background if it is unreachable, has
// failed maxFailures times in a row, or has already been marked down repeatedly.
func (s *server) recordFailure(reason error, unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probing = false
	s.lastFailedAt = time.Now()
	s.failures++
	if s.isDown || (!unreachable && s.failures < maxFailures && s.timesMarkedDown < 2) {
		return
	}
	s.isDown = true
	s.timesMarkedDown++
	s.scanErr = nil
	if !unreachable {
		s.scanErr = reason
	}
	s.owner.o.Log.Warn("filter server is unavailable", "filter", s.owner.o.Name, "server", s.address, "error", reason)
	go s.probeUntilRecovered(s.timesMarkedDown)
}

// probeUntilRecovered pings a dead server with backoff until it responds or no mail needs it anymore. In both
// cases the next message may try it.
func (s *server) probeUntilRecovered(relapses int) {
	schedule := timeutil.Backoff{Min: minBackoff, Max: maxBackoff}
	backoff := time.Duration(0) // a single message may have caused the failure
	if relapses > 1 {
		backoff = schedule.Delay(relapses)
	}
	for {
		time.Sleep(backoff)
		backoff = schedule.Next(backoff)
		err := s.ping(context.Background())
		s.mu.Lock()
		unwanted := time.Since(s.lastNeededAt) > demandWindow
		if err == nil || unwanted {
			s.isDown = false
			s.failures = 0
		}
		s.mu.Unlock()
		if err == nil {
			s.owner.o.Log.Info("filter server has recovered", "filter", s.owner.o.Name, "server", s.address)
		}
		if err == nil || unwanted {
			return
		}
	}
}

// ping checks the server's health on a new connection.
func (s *server) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, min(2*connectTimeout, s.owner.o.Timeout))
	defer cancel()
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer c.drop()
	err = s.owner.o.Ping(c)
	if err == nil {
		err = ctx.Err()
	}
	return err
}

var (
	// ErrUnavailable is wrapped when none of a filter's servers is available.
	ErrUnavailable = errors.New("none of the filter's servers is available")
	// ErrCannotScan is wrapped when a server cannot scan a message and a retry would not help.
	ErrCannotScan = errors.New("cannot scan the message")
	// errProtocol is wrapped when a server's response violates its protocol.
	errProtocol = errors.New("invalid response")
)
