package sim

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Network connects named hosts in memory. An address is a plain string that belongs to the first host to
// listen on it.
//
// A cut link loses no data: as with TCP, the data arrives when the link heals, unless one side has given up.
// All methods are safe for concurrent use.
type Network struct {
	mu          sync.Mutex
	changed     *sync.Cond // signals changes to links, hosts and listeners; uses mu
	listeners   map[string]*listener
	conns       map[*conn]struct{}
	partitioned map[link]bool
	paused      map[string]bool
	muted       map[string]bool
	delays      map[string]func(Sent) time.Duration
	latency     func(from, to string) time.Duration // link latency; nil means none
	hosts       map[string]*Host                    // the current incarnation of each host
}

// link is one direction between two hosts.
type link struct{ from, to string }

// NewNetwork returns a network with no hosts.
func NewNetwork() *Network {
	n := &Network{
		listeners:   map[string]*listener{},
		conns:       map[*conn]struct{}{},
		partitioned: map[link]bool{},
		paused:      map[string]bool{},
		muted:       map[string]bool{},
		delays:      map[string]func(Sent) time.Duration{},
		hosts:       map[string]*Host{},
	}
	n.changed = sync.NewCond(&n.mu)
	return n
}

// wakeAllLocked wakes every goroutine that is blocked on the network.
func (n *Network) wakeAllLocked() {
	n.changed.Broadcast()
	for c := range n.conns {
		c.in.changed.Broadcast()
		c.out.changed.Broadcast()
	}
}

// Host is one incarnation of a machine on the network.
type Host struct {
	net  *Network
	name string
	dead bool // guarded by net.mu
}

// Host returns the named machine's handle to the network. After a Crash the old handle stays disconnected, and
// Host returns a new one.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[name]
	if h == nil {
		h = &Host{net: n, name: name}
		n.hosts[name] = h
	}
	return h
}

// Partition blocks traffic between a and b in both directions.
func (n *Network) Partition(a, b string) {
	n.PartitionOneWay(a, b)
	n.PartitionOneWay(b, a)
}

// PartitionOneWay blocks traffic in one direction.
func (n *Network) PartitionOneWay(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.partitioned[link{from, to}] = true
	n.wakeAllLocked()
}

// Mute blocks the host's dials and what it sends on connections that it dialed. Connections that it accepted
// keep working.
func (n *Network) Mute(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.muted[host] = true
	n.wakeAllLocked()
}

// Sent describes the data of one Write.
type Sent struct {
	From, To string
	// Opening holds up to 256 bytes of the dialer's first write, which may be Data itself.
	Opening []byte
	Data    []byte
	// FromListener is set if To dialed the connection.
	FromListener bool
}

// Delay delays each later write to host by the duration that delay returns, preserving order within a
// connection. delay must not retain its argument or use the network. It is never called concurrently.
func (n *Network) Delay(host string, delay func(Sent) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays[host] = delay
}

// SetLatency sets the one-way latency between hosts. It applies to data, dials and resets, preserves order
// within a connection, and is not undone by Heal. length must not use the network. It is never called
// concurrently.
func (n *Network) SetLatency(latency func(from, to string) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = latency
}

// latencyLocked returns the one-way latency of a link.
func (n *Network) latencyLocked(from, to string) time.Duration {
	if n.latency == nil || from == to {
		return 0
	}
	return n.latency(from, to)
}

// Heal undoes every Partition, Mute and Delay. Data in transit keeps its arrival time.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.partitioned)
	clear(n.muted)
	clear(n.delays)
	n.wakeAllLocked()
}

// Healthy reports whether no link is cut, and no host is muted, delayed or paused.
func (n *Network) Healthy() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, paused := range n.paused {
		if paused {
			return false
		}
	}
	return len(n.partitioned)+len(n.muted)+len(n.delays) == 0
}

// Pause suspends the host's traffic until Resume, like SIGSTOP. Unlike those of a stopped process, its timers
// keep running.
func (n *Network) Pause(host string) { n.setPaused(host, true) }

// Resume ends Pause.
func (n *Network) Resume(host string) { n.setPaused(host, false) }

// setPaused pauses or resumes a host.
func (n *Network) setPaused(host string, paused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[host] = paused
	n.wakeAllLocked()
}

// Crash resets the host's connections and closes its listeners, as the kernel does when a process dies. Data
// already sent arrives before the reset.
func (n *Network) Crash(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.hosts[host]; h != nil {
		h.dead = true
		delete(n.hosts, host)
	}
	for address, l := range n.listeners {
		if l.host == host {
			l.closed = true
			delete(n.listeners, address)
		}
	}
	for c := range n.conns {
		switch host {
		case c.in.to: // the crashed host's end
			c.closed = true
			c.resetLocked(time.Now())
			delete(n.conns, c)
		case c.in.from:
			c.resetLocked(c.in.arrivalLocked(n.latencyLocked(host, c.in.to)))
		}
	}
	n.changed.Broadcast()
}

// blockedLocked reports whether the link is cut or either host is paused.
func (n *Network) blockedLocked(from, to string) bool {
	return n.partitioned[link{from, to}] || n.paused[from] || n.paused[to]
}

// stoppedLocked reports whether the pipe is blocked or muted.
func (n *Network) stoppedLocked(p *pipe) bool {
	return n.blockedLocked(p.from, p.to) || (p == p.forward && n.muted[p.from])
}

// Listen returns a listener for address, which must not be in use.
func (h *Host) Listen(address string) (net.Listener, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.dead {
		return nil, fmt.Errorf("listen %s: %w", address, syscall.ENETDOWN)
	}
	if n.listeners[address] != nil {
		return nil, fmt.Errorf("listen %s: %w", address, syscall.EADDRINUSE)
	}
	l := &listener{net: n, host: h.name, address: address}
	n.listeners[address] = l
	return l, nil
}

// Dial connects to the listener at address after one round trip. It blocks while the link is cut, until ctx
// ends, and fails with ECONNREFUSED if there is no listener.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	n := h.net
	h.waitRoundTrip(ctx, address)
	n.mu.Lock()
	defer n.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})
	defer stop()
	for {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		if h.dead {
			return nil, fmt.Errorf("dial %s: %w", address, syscall.ENETDOWN)
		}
		if n.paused[h.name] || n.muted[h.name] {
			n.changed.Wait()
			continue
		}
		l := n.listeners[address]
		if l == nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: addr(address), Err: syscall.ECONNREFUSED}
		}
		if !n.blockedLocked(h.name, l.host) && !n.blockedLocked(l.host, h.name) {
			return n.connectLocked(h.name, l), nil
		}
		n.changed.Wait()
	}
}

// waitRoundTrip sleeps for one round trip to the host named in address, or until ctx ends.
func (h *Host) waitRoundTrip(ctx context.Context, address string) {
	to, _, _ := strings.Cut(address, ":")
	h.net.mu.Lock()
	trip := h.net.latencyLocked(h.name, to) + h.net.latencyLocked(to, h.name)
	h.net.mu.Unlock()
	if trip <= 0 {
		return
	}
	select {
	case <-time.After(trip):
	case <-ctx.Done():
	}
}

// connectLocked creates a connection, queues one end for l to accept and returns the dialer's end.
func (n *Network) connectLocked(from string, l *listener) net.Conn {
	forward := n.newPipe(from, l.host)
	reverse := n.newPipe(l.host, from)
	forward.forward = forward
	reverse.forward = forward
	near := &conn{net: n, in: reverse, out: forward, local: addr(from), remote: addr(l.address)}
	far := &conn{net: n, in: forward, out: reverse, local: addr(l.address), remote: addr(from)}
	n.conns[near] = struct{}{}
	n.conns[far] = struct{}{}
	l.waiting = append(l.waiting, far)
	n.changed.Broadcast()
	return near
}

func (n *Network) newPipe(from, to string) *pipe {
	return &pipe{net: n, from: from, to: to, changed: sync.NewCond(&n.mu)}
}

// addr is an address on the network.
type addr string

// Network implements net.Addr.
func (addr) Network() string { return "sim" }

// String implements net.Addr.
func (a addr) String() string { return string(a) }

// listener is a net.Listener on the simulated network.
type listener struct {
	net     *Network
	host    string
	address string
	// Guarded by net.mu.
	waiting []*conn
	closed  bool
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	for {
		if l.closed {
			return nil, net.ErrClosed
		}
		if len(l.waiting) > 0 && !l.net.paused[l.host] {
			c := l.waiting[0]
			l.waiting = l.waiting[1:]
			return c, nil
		}
		l.net.changed.Wait()
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if !l.closed {
		l.closed = true
		delete(l.net.listeners, l.address)
		for _, c := range l.waiting {
			c.closeLocked()
		}
	}
	l.net.changed.Broadcast()
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return addr(l.address) }
