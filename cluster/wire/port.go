package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/internal/compress"
	"quorumta/internal/rpc"
)

const (
	raftProtocol = "quorumta-raft/1"
	callProtocol = "h2"

	// admitTimeout limits the TLS handshake and the hello.
	admitTimeout = 5 * time.Second
)

// Network creates and accepts connections.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Options configures a Port. A zero value selects a default only where documented.
type Options struct {
	// Self is this node's Raft ID, name/incarnation.
	Self string
	// Cluster is the cluster's ID.
	Cluster string
	// Listen is the address of the port. It is empty for a standalone node, which does not listen.
	Listen string
	// Members maps the names of all nodes to their addresses, until SetMembers is called.
	Members map[string]string
	// TLS has this node's certificate and the cluster's CA; nil means plain TCP.
	TLS *tls.Config
	// Join handles the request of a node that has no certificate yet. At most 16 calls run at once, each for
	// at most five seconds. If it is nil or there is no TLS, join requests are not served.
	Join func(ctx context.Context, request []byte) ([]byte, error)
	// CA is the DER certificate of the CA, presented to joining nodes. It is required with Join.
	CA []byte
	// Authorities returns the DER certificates of the CAs that replace those in TLS and CA. If it is nil or
	// returns none, those remain in effect.
	Authorities func() [][]byte
	// Admits reports whether a certificate belongs to the member that it names. Nil means that the name is
	// enough.
	Admits func(control.Certificate) bool
	// Authorize returns an error if the named member may not call an RPC method. The caller gets it in place of the
	// handler's result. Nil permits all methods.
	Authorize func(member, method string) error
	// Replicates reports whether Raft connections to and from a member are allowed. Nil allows all.
	Replicates func(member string) bool
	// RejectionDetail returns the detail that is sent to a rejected non-member, and OnRejected is called with it on that
	// node. Both may be nil.
	RejectionDetail func(name string) string
	OnRejected      func(by, reason string)
	// RecoveredFrom lists the IDs of the clusters that this node has left by a disaster recovery. Their nodes are told
	// so when they call it.
	RecoveredFrom []string
	// OnRecovered is called when a member that this node has dialed and authenticated responds that it was recovered
	// from this node's cluster. An incoming connection never causes a call. It may be nil.
	OnRecovered func(member string)
	// OnUnrecognized is called for each attempt to call this node that fails because the two nodes do not
	// recognize each other. It must not block, and may be nil.
	OnUnrecognized func(UnrecognizedCall)
	// Errors lists the errors that still match with errors.Is after a handler on another node has returned
	// them. The keys are sent over the network and must never change.
	Errors map[string]error
	// Zone returns a member's zone if it differs from this node's, and "" otherwise. Nil means that there are
	// no zones.
	Zone    func(member string) string
	Network Network
	Log     *slog.Logger
	Meter   metric.Meter
}

// Port is a node's endpoint for all connections between nodes. It is safe for concurrent use.
type Port struct {
	o          Options
	calls      *rpcEndpoint
	members    *memberTable
	handshakes handshakeLimiter
	rejected   metric.Int64Counter
	rejectLog  logLimiter
	traffic    traffic
	compressor *compress.Compressor
	bursts     burstPool

	mu     sync.Mutex // guards layers
	layers map[uint16]*Layer
}

// New creates a port. It does not listen until Run is called.
func New(o Options) (*Port, error) {
	if o.Zone == nil {
		o.Zone = func(string) string { return "" }
	}
	if o.Authorize == nil {
		o.Authorize = func(string, string) error { return nil }
	}
	if o.Replicates == nil {
		o.Replicates = func(string) bool { return true }
	}
	if o.OnUnrecognized == nil {
		o.OnUnrecognized = func(UnrecognizedCall) {}
	}
	p := &Port{o: o, members: newMemberTable(o.Members, o.Admits), layers: map[uint16]*Layer{}, compressor: compress.NewCompressor()}
	p.handshakes.addMembers(o.Members)
	p.traffic.setMembers(control.NameOf(o.Self), o.Members)
	p.calls = newRPCEndpoint(p)
	replicaMethod.Handle(rpc.RegistryFor(p), p.serveReplica)
	var err error
	p.rejected, err = o.Meter.Int64Counter("quorumta_raft_refused_connections",
		metric.WithDescription("Connections rejected by the cluster port; by reason"))
	if err != nil {
		return nil, fmt.Errorf("cannot register a metric: %w", err)
	}
	for _, reason := range rejectReasons { // start at zero, so that an alert sees the first increase
		p.rejected.Add(context.Background(), 0, metric.WithAttributes(attribute.String("reason", reason)))
	}
	return p, p.traffic.publish(o.Meter, o.Zone)
}

// Run accepts connections until ctx is done. It returns after closing the listener and the RPC connections,
// and waiting for its goroutines.
func (p *Port) Run(ctx context.Context) error {
	if p.o.Listen == "" {
		<-ctx.Done()
		p.calls.close()
		return nil
	}
	l, err := p.o.Network.Listen(p.o.Listen)
	if err != nil {
		return fmt.Errorf("cannot open the cluster port: %w", err)
	}
	var running sync.WaitGroup
	rpcConns := newConnQueue(l.Addr())
	running.Go(func() { p.calls.serve(rpcConns) })
	running.Go(func() { p.acceptLoop(ctx, l, rpcConns) })
	<-ctx.Done()
	err = l.Close()
	p.calls.close()
	running.Wait()
	if err != nil {
		return fmt.Errorf("cannot close the cluster port: %w", err)
	}
	return nil
}

// acceptLoop accepts connections and authenticates each in its own goroutine.
func (p *Port) acceptLoop(ctx context.Context, l net.Listener, rpcConns *connQueue) {
	var admissions sync.WaitGroup
	defer admissions.Wait()
	defer rpcConns.Close()
	for {
		conn, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			p.o.Log.Warn("cannot accept a cluster connection", "err", err)
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
				return
			}
			continue
		}
		pending, evicted := p.handshakes.add(conn)
		if evicted != nil {
			p.reject(evicted.conn, "busy", nil)
		}
		admissions.Go(func() {
			defer p.handshakes.remove(pending)
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			p.admit(ctx, pending, rpcConns)
		})
	}
}

// admit authenticates a connection and passes it to the handler of its protocol, or closes it.
func (p *Port) admit(ctx context.Context, pending *pendingConn, rpcConns *connQueue) {
	raw := pending.conn
	_ = raw.SetDeadline(time.Now().Add(admitTimeout))
	underlying := p.members.track(raw, "", "")
	buffered := &batchingConn{Conn: underlying, pool: &p.bursts}
	var conn net.Conn = buffered
	protocol := ""
	name := ""
	if p.o.TLS == nil {
		plain, err := peekFirstByte(conn)
		if err != nil {
			_ = conn.Close() // a probe, which closes without sending anything
			return
		}
		conn = plain
		protocol = plain.protocol()
	} else {
		secure := tls.Server(conn, p.serverTLS())
		if err := secure.HandshakeContext(ctx); err != nil {
			if !p.handshakes.remove(pending) {
				p.reject(conn, "tls", err)
			}
			p.reportFailedHandshake(secure)
			return
		}
		state := secure.ConnectionState()
		if state.NegotiatedProtocol == joinProtocol {
			p.serveJoin(ctx, secure)
			return
		}
		conn = secure
		protocol = state.NegotiatedProtocol
		peerCert := state.PeerCertificates[0]
		subject := control.ReadCertificate(peerCert)
		name = subject.Name
		starting := !p.members.isUpdated()
		if !p.members.assignOwner(underlying, subject, peerCert) {
			p.rejectNonMember(ctx, conn, protocol, peerCert, rpcConns, starting)
			return
		}
		p.handshakes.addKnownAddress(raw.RemoteAddr())
	}
	if protocol == callProtocol {
		underlying.countAs(p.traffic.forPeer(name), kindCalls) // without TLS the peer is still unknown
		_ = conn.SetDeadline(time.Time{})
		rpcConns.put(conn)
		return
	}
	buffered.enableReadBuffer()
	p.acceptRaftConn(conn, underlying, name)
}

// rejectNonMember rejects a peer that has a certificate from the CA but is not a member. Its RPCs are served
// briefly, so that a removed or replaced node learns of that from the rejection. starting means that the peer was
// compared with only the initial members.
func (p *Port) rejectNonMember(ctx context.Context, conn net.Conn, protocol string, peerCert *x509.Certificate, rpcConns *connQueue, starting bool) {
	if protocol == callProtocol && p.o.RejectionDetail != nil {
		_ = conn.SetDeadline(time.Time{})
		rpcConns.put(conn)
		select {
		case <-time.After(nonMemberGrace):
		case <-ctx.Done():
		}
	}
	reason := "no member"
	switch subject := control.ReadCertificate(peerCert); {
	case starting:
		reason = reasonNew
	case p.members.leftRecently(subject.Name):
		reason = reasonLeft
	case subject.Incarnation != "" && !subject.IsAdministrator && time.Since(time.Unix(subject.Issued, 0)).Abs() <= churnGrace:
		reason = reasonNew
	}
	p.reject(conn, reason,
		fmt.Errorf("the peer's certificate (%q, issued %v) does not belong to a current cluster member", peerCert.Subject, peerCert.NotBefore.UTC()))
}

// Reasons for rejecting a node that was removed recently, and one that may have joined without this node knowing
// yet: its certificate was issued recently, or this node is starting.
const (
	reasonLeft = "left"
	reasonNew  = "new"
)

// rejectReasons lists the values of the metric's reason label.
var rejectReasons = []string{
	"busy", "timeout", "tls", "no member", reasonLeft, reasonNew, "bad hello", "bad join", "join",
	verdictWrongCluster.String(), verdictWrongNode.String(), verdictShardClosed.String(),
}

// disconnectErrors are the errors of connections that either side closed during the handshake. Probes and
// restarting members cause them.
var disconnectErrors = []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE, context.Canceled}

// reject closes a connection that is not admitted, and counts and logs the reason. A connection that was
// merely closed is logged only at debug level.
func (p *Port) reject(conn net.Conn, reason string, err error) {
	if slices.ContainsFunc(disconnectErrors, func(target error) bool { return errors.Is(err, target) }) {
		p.o.Log.Debug("cluster connection closed during the handshake", "peer", conn.RemoteAddr().String(), "err", err)
		_ = conn.Close()
		return
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		reason = "timeout" // could be a machine that lost power; the peer is unknown
	}
	p.rejected.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", reason)))
	level := slog.LevelWarn
	if reason == verdictShardClosed.String() {
		level = slog.LevelDebug // the replica is being reopened
	} else if reason == reasonLeft || reason == reasonNew {
		level = slog.LevelInfo
	}
	if suppressed, ok := p.rejectLog.allow(reason, time.Now()); ok {
		p.o.Log.Log(context.Background(), level, "cluster connection refused", "peer", conn.RemoteAddr().String(),
			"reason", reason, "err", err, "not_logged", suppressed)
	}
	_ = conn.Close()
}

// Probe connects to a member and disconnects immediately. It returns syscall.ECONNREFUSED if the machine is up
// but the process is not.
func (p *Port) Probe(ctx context.Context, name string) error {
	conn, err := p.connect(ctx, name)
	if err != nil {
		return err
	}
	return conn.Close()
}

// peekedConn is a plain connection whose first byte has been read ahead.
type peekedConn struct {
	net.Conn
	first []byte
}

// peekFirstByte reads the first byte of a connection without consuming it.
func peekFirstByte(conn net.Conn) (*peekedConn, error) {
	first := make([]byte, 1)
	if _, err := conn.Read(first); err != nil {
		return nil, err
	}
	return &peekedConn{conn, first}, nil
}

// protocol identifies the protocol from the first byte.
func (c *peekedConn) protocol() string {
	if strings.HasPrefix(http2Preface, string(c.first)) {
		return callProtocol
	}
	return raftProtocol
}

// http2Preface begins every HTTP/2 connection (RFC 9113, section 3.4).
const http2Preface = "PRI * HTTP/2.0"

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// connQueue is a net.Listener for connections that have already been admitted.
type connQueue struct {
	address net.Addr
	conns   chan net.Conn
	done    chan struct{}
	close   func()
}

var _ net.Listener = (*connQueue)(nil)

// newConnQueue returns an open queue that reports the given address.
func newConnQueue(address net.Addr) *connQueue {
	done := make(chan struct{})
	return &connQueue{address, make(chan net.Conn), done, sync.OnceFunc(func() { close(done) })}
}

// put waits until the connection is accepted, or closes it if the queue is closed first.
func (q *connQueue) put(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.done:
		_ = conn.Close()
	}
}

// Accept implements net.Listener.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.done:
		return nil, http.ErrServerClosed
	}
}

// Close implements net.Listener.
func (q *connQueue) Close() error {
	q.close()
	return nil
}

// Addr implements net.Listener.
func (q *connQueue) Addr() net.Addr { return q.address }
