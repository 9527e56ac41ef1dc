package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
)

const (
	// frameLimit limits how much a peer may send before it gets a response. An append is at most a quarter of
	// this.
	frameLimit = 16 << 20
	// installSnapshot is Raft's type number for the only request that may exceed frameLimit.
	installSnapshot = 2
)

var errFrame = errors.New("the request to another node exceeds the limit of 16 MiB")

// Layer is a shard's raft.StreamLayer. It holds the connections of one open replica, and its addresses are
// Raft IDs.
type Layer struct {
	port         *Port
	shard        uint16
	conns        *connQueue
	appends      *connQueue // connections that carry only appends
	onDisconnect func(peer string)
	ctx          context.Context // canceled by Close, which aborts pending dials
	cancel       context.CancelFunc

	mu    sync.Mutex           // guards the rest
	open  map[*stream]struct{} // nil once closed
	serve Handler              // nil until Serve is called
}

var _ raft.StreamLayer = (*Layer)(nil)

// Open opens a shard's stream layer, which must be closed before it is opened again. onDisconnect is called when an
// incoming connection from a peer breaks, and must not block.
func (p *Port) Open(shard uint16, onDisconnect func(peer string)) *Layer {
	ctx, end := context.WithCancel(context.Background())
	l := &Layer{
		ctx:          ctx,
		cancel:       end,
		port:         p,
		shard:        shard,
		conns:        newConnQueue(raftAddr(p.o.Self)),
		appends:      newConnQueue(raftAddr(p.o.Self)),
		onDisconnect: onDisconnect,
		open:         map[*stream]struct{}{},
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.layers[shard] = l
	return l
}

// addInbound hands an accepted connection to Accept or AcceptAppends, according to its hello.
func (l *Layer) addInbound(conn net.Conn, underlying *memberConn, h hello) {
	s := l.track(&stream{Conn: conn, conn: underlying, layer: l, peer: h.From, inbound: true})
	if s == nil {
		return
	}
	if h.Appends {
		s.framed = true
		s.CountAsHeartbeats(false)
		l.appends.put(s)
	} else {
		l.conns.put(s)
	}
}

// track registers a stream. If the layer is closed, it closes the stream and returns nil.
func (l *Layer) track(s *stream) *stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		_ = s.Conn.Close()
		return nil
	}
	l.open[s] = struct{}{}
	return s
}

// Accept implements net.Listener.
func (l *Layer) Accept() (net.Conn, error) { return l.conns.Accept() }

// AcceptAppends returns the next connection made with DialAppends. Accept never returns those. It fails once
// the layer is closed.
func (l *Layer) AcceptAppends() (net.Conn, error) { return l.appends.Accept() }

// Addr implements net.Listener. It returns this node's Raft ID.
func (l *Layer) Addr() net.Addr { return l.conns.Addr() }

// Dial implements raft.StreamLayer. The address is the peer's Raft ID.
func (l *Layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.dial(address, timeout, false)
}

// DialAppends is like Dial, for a connection that carries only appends.
func (l *Layer) DialAppends(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.dial(address, timeout, true)
}

// dial connects to the peer's replica of the shard and exchanges the hello.
func (l *Layer) dial(address raft.ServerAddress, timeout time.Duration, appends bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	peer := string(address)
	if !l.port.o.Replicates(control.NameOf(peer)) {
		return nil, fmt.Errorf("cannot connect to %s for shard %d: it has not reported a supported version", peer, l.shard)
	}
	underlying := &batchingConn{pool: &l.port.bursts}
	var counted *memberConn
	conn, err := l.port.dial(ctx, control.NameOf(peer), raftProtocol, func(c net.Conn) net.Conn {
		underlying.Conn = c
		counted = c.(*memberConn)
		return underlying
	})
	if err != nil {
		return nil, err
	}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = batchingTLSConn{secure, underlying}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	h := hello{Cluster: l.port.o.Cluster, Shard: l.shard, From: l.port.o.Self, To: peer, Appends: appends}
	if err := sendHello(conn, h); err != nil {
		stop()
		_ = conn.Close()
		return nil, fmt.Errorf("cannot connect to %s for shard %d: %w", peer, l.shard, err)
	}
	stop()
	s := l.track(&stream{Conn: conn, conn: counted, layer: l, peer: peer})
	if s == nil {
		return nil, net.ErrClosed
	}
	if appends {
		s.CountAsHeartbeats(false)
	}
	return s, nil
}

// Close implements net.Listener. It closes every connection of the layer, in
// both directions.
func (l *Layer) Close() error {
	l.cancel()
	l.conns.close()
	l.appends.close()
	l.port.mu.Lock()
	if l.port.layers[l.shard] == l {
		delete(l.port.layers, l.shard)
	}
	l.port.mu.Unlock()
	l.mu.Lock()
	open := l.open
	l.open = nil
	l.mu.Unlock()
	for s := range open {
		_ = s.Conn.Close()
	}
	return nil
}

// stream is one connection of a layer.
type stream struct {
	net.Conn
	conn    *memberConn
	layer   *Layer
	peer    string
	inbound bool
	framed  bool // carries only appends, which are size-limited and pipelined

	// bytesSinceResponse counts the bytes received since the last response, and unlimited exempts the current request
	// from frameLimit. Append connections use neither, because they read and write concurrently.
	bytesSinceResponse int
	unlimited          bool
}

// Read implements net.Conn. On an incoming connection it limits the size of a request.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if !s.inbound {
		return n, err
	}
	if err != nil {
		s.layer.reportBroken(s)
	}
	if s.framed {
		return n, err
	}
	if n > 0 && s.bytesSinceResponse == 0 {
		s.unlimited = p[0] == installSnapshot
	}
	s.bytesSinceResponse += n
	if err == nil && s.bytesSinceResponse > frameLimit && !s.unlimited {
		return 0, errFrame
	}
	return n, err
}

// Write implements net.Conn.
func (s *stream) Write(p []byte) (int, error) {
	if !s.framed {
		s.bytesSinceResponse = 0
	}
	n, err := s.Conn.Write(p)
	if err != nil && s.inbound {
		s.layer.reportBroken(s)
	}
	return n, err
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.layer.mu.Lock()
	delete(s.layer.open, s)
	s.layer.mu.Unlock()
	return s.Conn.Close()
}

// reportBroken calls the lost callback for a failed stream, unless this side has closed it.
func (l *Layer) reportBroken(s *stream) {
	l.mu.Lock()
	_, open := l.open[s]
	l.mu.Unlock()
	if open {
		l.onDisconnect(s.peer)
	}
}

// raftAddr is a Raft ID as a net.Addr.
type raftAddr string

// Network implements net.Addr.
func (raftAddr) Network() string { return "raft" }

// String implements net.Addr.
func (a raftAddr) String() string { return string(a) }
