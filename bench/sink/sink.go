package sink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Options configures a sink. Zero values have defaults only where noted.
type Options struct {
	// Listen is the SMTP address, as host:port. Port 0 picks a free port.
	Listen string
	// Mode is the initial behavior.
	Mode Mode
	// Limit is the maximum number of message-recipient pairs recorded; 0 means 4,000,000, about 300 MB.
	Limit int
	// TLS, if not nil, enables STARTTLS.
	TLS *tls.Config
	// OnHeader, if not nil, is called concurrently with the header of each complete message. It must not retain
	// the slice.
	OnHeader func([]byte)
	// OnTransaction, if not nil, makes the sink offer DSN, and is called concurrently with each complete message.
	OnTransaction func(Transaction)
	// IdleTimeout is the timeout for inactive connections; 0 means 5 min.
	IdleTimeout time.Duration
}

// Transaction is the envelope and header of a message as the sink received them.
type Transaction struct {
	// ID is the value of X-Bench-ID, or "". Helo is the client's name.
	ID, Helo string
	// Mail is the argument of MAIL, and Rcpts has those of the accepted RCPT commands. They include the parameters.
	Mail   string
	Rcpts  []string
	Header string
}

// Sink is an SMTP server that records and discards mail. It is safe for concurrent use.
type Sink struct {
	o       Options
	address string
	tally   *tally
	drops   atomic.Int64 // messages, for Mode.DropEvery

	admission admission

	mu       sync.Mutex // guards all below
	mode     Mode
	listener net.Listener // nil while refusing
	changed  chan struct{}
	// conns holds the open connections. The value is true for those held in Silent mode.
	conns map[net.Conn]bool
}

// Listen opens the port. Connections are served once Run is called.
func Listen(o Options) (*Sink, error) {
	if err := o.Mode.validate(); err != nil {
		return nil, err
	}
	if o.Limit == 0 {
		o.Limit = 4_000_000
	}
	if o.IdleTimeout == 0 {
		o.IdleTimeout = 5 * time.Minute
	}
	l, err := net.Listen("tcp", o.Listen)
	if err != nil {
		return nil, fmt.Errorf("opening the sink's port: %w", err)
	}
	s := &Sink{o: o, address: l.Addr().String(), tally: newTally(o.Limit), listener: l,
		changed: make(chan struct{}), conns: map[net.Conn]bool{}}
	return s, s.SetMode(o.Mode)
}

// Address returns the listen address with its actual port.
func (s *Sink) Address() string { return s.address }

// Stats returns the current counters.
func (s *Sink) Stats() Stats { return s.tally.snapshot() }

// Each calls f for every message-recipient pair seen, in no particular order, until f fails. It blocks the
// counting of new mail.
func (s *Sink) Each(f func(Arrival) error) error { return s.tally.each(f) }

// Mode returns the current mode.
func (s *Sink) Mode() Mode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mode
}

// reopen listens on address again. It retries for 10 s, because the kernel may have assigned the port to a
// client meanwhile.
func reopen(address string) (l net.Listener, err error) {
	for range 200 {
		l, err = net.Listen("tcp", address)
		if !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil, err
}

// SetMode changes the sink's behavior, also for open connections: leaving Silent closes those held, and Refuse
// closes all. It fails if m is invalid or the port cannot be reopened.
func (s *Sink) SetMode(m Mode) error {
	if err := m.validate(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Action != Refuse && s.listener == nil {
		l, err := reopen(s.address)
		if err != nil {
			return fmt.Errorf("reopening the sink's port: %w", err)
		}
		s.listener = l
	}
	if m.Action == Refuse && s.listener != nil {
		s.listener.Close()
		s.listener = nil
	}
	for c, silent := range s.conns {
		if m.Action == Refuse || (silent && m.Action != Silent) {
			c.Close()
		}
	}
	s.mode = m
	close(s.changed)
	s.changed = make(chan struct{})
	return nil
}

// Run serves until ctx is done, and then closes every connection.
func (s *Sink) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := context.AfterFunc(ctx, s.closeAll)
	defer stop()
	for ctx.Err() == nil {
		l, changed := s.currentListener()
		if l == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		nc, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			continue // the mode has changed, or ctx has ended
		}
		if err != nil { // a temporary error, such as running out of file descriptors
			select {
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
			}
			continue
		}
		if !s.register(ctx, nc) {
			nc.Close()
			continue
		}
		wg.Go(func() {
			defer s.unregister(nc)
			newSession(ctx, s, nc).serve()
		})
	}
	return nil
}

// currentListener returns the listener, which is nil in Refuse mode, and a channel that is closed at the next
// mode change.
func (s *Sink) currentListener() (net.Listener, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listener, s.changed
}

// register tracks a new connection. It returns false if the sink is stopping or refusing.
func (s *Sink) register(ctx context.Context, nc net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil || s.mode.Action == Refuse {
		return false
	}
	s.conns[nc] = false
	s.tally.update(func(t *Stats) {
		t.Connections++
		t.Open++
		t.PeakConnections = max(t.PeakConnections, t.Open)
	})
	return true
}

// unregister closes a connection and stops tracking it.
func (s *Sink) unregister(nc net.Conn) {
	nc.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, nc)
}

// markSilent marks a connection as held in Silent mode. It returns false if the mode has changed since.
func (s *Sink) markSilent(nc net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mode.Action != Silent {
		return false
	}
	s.conns[nc] = true
	return true
}

// closeAll closes the listener and every connection.
func (s *Sink) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != nil {
		s.listener.Close()
	}
	for c := range s.conns {
		c.Close()
	}
}
