package smtp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"quorumta/smtp/wire"
)

// Server receives mail on its listeners.
type Server struct {
	o         Options
	metrics   *meters
	sockets   atomic.Pointer[[]*socket] // stored with mu held
	policy    atomic.Pointer[Policy]
	limits    atomic.Pointer[Limits]
	chunkPool sync.Pool // *[]byte of length chunkSize
	// skipsDelays is set for an offline server, whose clients do not wait for the delays of rules.
	skipsDelays bool

	// abortCtx is canceled by stop to close all connections.
	abortCtx context.Context
	stop     context.CancelFunc

	// stopping is closed when a drain begins. A send on evictions ends the wait of one client for the queue.
	stopping, evictions chan struct{}

	rejecters rejecters
	accepting errgroup.Group // one goroutine per socket

	mu             sync.Mutex
	running        bool
	draining       bool
	conns          map[*wire.Conn]struct{}
	clients        map[clientKey]int // connections per client
	openConns      int               // connections, including those awaiting a PROXY header
	waitingClients int               // clients that wait for the queue
	idle           chan struct{}     // closed when the server is draining and open is 0
}

// rejecters tracks the goroutines that reject connections. slots limits their number.
type rejecters struct {
	slots   *semaphore.Weighted
	running sync.WaitGroup
}

// New binds the listeners. Connections wait in the backlog until Run is called. It fails if an address cannot
// be bound or the options are inconsistent.
func New(o Options) (*Server, error) {
	if err := o.normalize(); err != nil {
		return nil, err
	}
	m, err := newMeters(o.Meter)
	if err != nil {
		return nil, fmt.Errorf("cannot create the SMTP metrics: %w", err)
	}
	s := &Server{
		o: o, metrics: m,
		rejecters: rejecters{slots: semaphore.NewWeighted(maxRejecters)},
		conns:     map[*wire.Conn]struct{}{},
		clients:   map[clientKey]int{},
		idle:      make(chan struct{}),
		stopping:  make(chan struct{}),
		evictions: make(chan struct{}),
	}
	s.abortCtx, s.stop = context.WithCancel(context.Background())
	s.sockets.Store(&[]*socket{})
	s.SetLimits(o.Limits)
	first, err := s.PrepareListeners(o.Listeners, func(address string, _ []net.Listener) (net.Listener, error) { return o.Listen(address) })
	if err != nil {
		return nil, err
	}
	first.Commit(o.Policy)
	return s, nil
}

// SetPolicy replaces the policy. Transactions in progress keep the old one.
func (s *Server) SetPolicy(p Policy) {
	if p.Rcpt == nil {
		p.Rcpt = Rules(nil)
	}
	setDefault(&p.StageTimeout, defaultStageTimeout)
	s.policy.Store(&p)
}

// SetLimits replaces the limits. Open connections keep the old ones, except for Received. Zero fields use the
// defaults.
func (s *Server) SetLimits(l Limits) {
	l = l.withDefaults()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits.Store(&l)
	for _, k := range *s.sockets.Load() {
		k.endpoint.Load().applyLimits(&l)
	}
}

// Addresses returns the bound addresses, in the order of the listeners.
func (s *Server) Addresses() []net.Addr {
	var list []net.Addr
	for _, k := range *s.sockets.Load() {
		list = append(list, k.Addr())
	}
	return list
}

// Run serves until the server has drained, ctx ends or a listener fails, and then closes the remaining
// connections. No goroutine of the server outlives it. It may be called only once.
func (s *Server) Run(ctx context.Context) error {
	defer s.stop()
	end := context.AfterFunc(ctx, s.close)
	defer end()
	s.mu.Lock()
	s.running = true
	s.acceptLocked(*s.sockets.Load())
	s.mu.Unlock()
	<-s.idle
	err := s.accepting.Wait()
	s.rejecters.running.Wait()
	return err
}

// Drain closes the listeners and closes each connection with 421 4.3.2 once its transaction has finished. When
// ctx ends, it closes the rest and returns ctx.Err(). No connection is open when it returns.
func (s *Server) Drain(ctx context.Context) error {
	s.beginDrain()
	select {
	case <-s.idle:
		return nil
	case <-ctx.Done():
	}
	s.stop()
	<-s.idle
	return ctx.Err()
}

// close closes all listeners and connections immediately.
func (s *Server) close() {
	s.beginDrain()
	s.stop()
}

// beginDrain closes the listeners and starts draining every connection. It is idempotent.
func (s *Server) beginDrain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return
	}
	s.draining = true
	close(s.stopping)
	closeSockets(*s.sockets.Load())
	for c := range s.conns {
		c.Drain()
	}
	if s.openConns == 0 {
		close(s.idle)
	}
}

// Reasons for rejecting a connection.
var (
	errDraining    = errors.New("this server is shutting down, try another server")
	errConnections = errors.New("too many connections, try again later")
	errPerClient   = errors.New("too many connections from your address")
	errLowMemory   = errors.New("insufficient memory, try again later")
	errOverloaded  = errors.New("server is too busy, try again later")
)

// resultLabels maps those errors to metric labels.
var resultLabels = map[error]string{
	errDraining: "draining", errConnections: "connections", errPerClient: "per_client", errLowMemory: "memory", errOverloaded: "files",
}

// resultLabel returns the metric label for a rejected connection. Unlisted errors come from the PROXY header.
func resultLabel(err error) string { return cmp.Or(resultLabels[err], "proxy") }

// acquireSlot counts a new connection against the global limit. If it succeeds, releaseSlot must follow.
// In-process connections (conn is nil) have extra slots, so that socket clients cannot lock them out.
func (s *Server) acquireSlot(conn net.Conn) error {
	limit := s.limits.Load().Connections
	if conn == nil {
		limit += max(limit/4, 1)
	} else if s.o.DescriptorPressure(conn) {
		return errOverloaded
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evictWaitingClientLocked()
	switch {
	case s.draining:
		return errDraining
	case s.openConns >= limit:
		return errConnections
	case s.o.MemoryPressure():
		return errLowMemory
	}
	s.openConns++
	return nil
}

// releaseSlot undoes acquireSlot, and signals the end of a drain after the last connection.
func (s *Server) releaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openConns--
	if s.openConns == 0 && s.draining {
		close(s.idle)
	}
}

// registerClient counts a connection against its client's limit. If it succeeds, unregisterClient must follow.
func (s *Server) registerClient(c *wire.Conn, client clientKey, limit int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return errDraining
	}
	if s.clients[client] >= limit {
		return errPerClient
	}
	s.clients[client]++
	s.conns[c] = struct{}{}
	return nil
}

// unregisterClient undoes registerClient.
func (s *Server) unregisterClient(c *wire.Conn, client clientKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.clients[client]--
	if s.clients[client] == 0 {
		delete(s.clients, client)
	}
}
