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
	"quorumta/cluster/pack"
)

const (
	raftProtocol = "quorumta-raft/1"
	callProtocol = "h2"

	// admitTimeout bounds TLS and the hello.
	admitTimeout = 5 * time.Second
)

// Network makes and takes connections.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Options says what a port is. Zero means a default only where it is said.
type Options struct {
	// Self is this node's Raft id, name/incarnation.
	Self string
	// Cluster is the cluster's id.
	Cluster string
	// Listen is the address of the port; "" means that the node is alone and
	// nothing listens.
	Listen string
	// Members are name and address of all nodes, until SetMembers.
	Members map[string]string
	// TLS has this node's certificate and the cluster's CA; nil means plain.
	TLS *tls.Config
	// Join answers a node that has no certificate yet, or says why not. It runs
	// at most four times at once, for at most five seconds. Nil refuses; without
	// TLS it is not asked.
	Join func(ctx context.Context, request []byte) ([]byte, error)
	// CA is the CA's certificate, DER, for who joins: needed with Join.
	CA []byte
	// Authorities are the certificates, DER, of the CAs that count in the place of
	// those of TLS and CA; none, or nil: theirs.
	Authorities func() [][]byte
	// Admits reports whether a certificate with a member's name is that member's; nil:
	// the name is enough.
	Admits func(control.Certificate) bool
	// Refusal is the answer to a node that calls and is no member; Refused is called with it
	// on the other side. Nil: there is no such answer, and it is ignored.
	Refusal func(name string) string
	Refused func(what string)
	// Errors are those that stay what they are when a handler on another node
	// returns them, by the name that travels. A name never changes.
	Errors map[string]error
	// Zone is where a member is, if that is another zone than this node's, else "". Nil:
	// there are no zones.
	Zone    func(member string) string
	Network Network
	Log     *slog.Logger
	Meter   metric.Meter
}

// Port is a node's end of all connections between nodes. Its methods are safe
// for concurrent use.
type Port struct {
	o       Options
	calls   *calls
	roster  *roster
	door    door
	refused metric.Int64Counter
	notes   notes
	traffic traffic
	packer  *pack.Packer

	mu     sync.Mutex // guards layers
	layers map[uint16]*Layer
}

// New makes a port; nothing listens before Run.
func New(o Options) (*Port, error) {
	if o.Zone == nil {
		o.Zone = func(string) string { return "" }
	}
	p := &Port{o: o, roster: newRoster(o.Members, o.Admits), layers: map[uint16]*Layer{}, packer: pack.New()}
	p.door.settle(o.Members)
	p.traffic.settle(nameOf(o.Self), o.Members)
	p.calls = newCalls(p)
	p.Handle(replicaMethod, p.serveReplica)
	var err error
	p.refused, err = o.Meter.Int64Counter("quorumta_raft_refused_connections",
		metric.WithDescription("Connections rejected by the cluster port; by reason"))
	if err != nil {
		return nil, fmt.Errorf("make metric: %w", err)
	}
	for _, why := range refusals { // so that an alarm on an increase sees the first
		p.refused.Add(context.Background(), 0, metric.WithAttributes(attribute.String("reason", why)))
	}
	return p, p.traffic.publish(o.Meter, o.Zone)
}

// Run takes connections until ctx ends; when it returns nothing of the port is
// running and every connection is closed.
func (p *Port) Run(ctx context.Context) error {
	if p.o.Listen == "" {
		<-ctx.Done()
		return nil
	}
	l, err := p.o.Network.Listen(p.o.Listen)
	if err != nil {
		return fmt.Errorf("open the cluster port: %w", err)
	}
	var running sync.WaitGroup
	served := newInbox(l.Addr())
	running.Go(func() { p.calls.serve(served) })
	running.Go(func() { p.accept(ctx, l, served) })
	<-ctx.Done()
	err = l.Close()
	p.calls.close()
	running.Wait()
	if err != nil {
		return fmt.Errorf("close the cluster port: %w", err)
	}
	return nil
}

// accept hands each connection to who it is for.
func (p *Port) accept(ctx context.Context, l net.Listener, served *inbox) {
	var admissions sync.WaitGroup
	defer admissions.Wait()
	defer served.Close()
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
		visit, out := p.door.enter(conn)
		if out != nil {
			p.refuse(out.conn, "busy", nil)
		}
		admissions.Go(func() {
			defer p.door.leave(visit)
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			p.admit(ctx, visit, served)
		})
	}
}

// admit finds out what a connection is for and passes it on, or closes it.
func (p *Port) admit(ctx context.Context, v *visit, served *inbox) {
	raw := v.conn
	_ = raw.SetDeadline(time.Now().Add(admitTimeout))
	below := p.roster.hold(raw, "", "")
	ahead := &burst{Conn: below}
	var conn net.Conn = ahead
	protocol, name := "", ""
	if p.o.TLS == nil {
		plain, err := peek(conn)
		if err != nil {
			_ = conn.Close() // a probe: connected, and gone
			return
		}
		conn, protocol = plain, plain.protocol()
	} else {
		secure := tls.Server(conn, p.serverTLS())
		if err := secure.HandshakeContext(ctx); err != nil {
			if !p.door.leave(v) {
				p.refuse(conn, "tls", err)
			}
			return
		}
		state := secure.ConnectionState()
		if state.NegotiatedProtocol == joinProtocol {
			p.letJoin(ctx, secure)
			return
		}
		conn, protocol = secure, state.NegotiatedProtocol
		shown := state.PeerCertificates[0]
		says := control.ReadCertificate(shown)
		if name = says.Name; !p.roster.own(below, says, shown) {
			p.turnAway(ctx, conn, protocol, shown, served)
			return
		}
		p.door.home(raw.RemoteAddr())
	}
	if protocol == callProtocol {
		below.count(p.traffic.to(name), ofCalls) // without TLS nobody knows yet whose it is
		_ = conn.SetDeadline(time.Time{})
		served.put(conn)
		return
	}
	ahead.readAhead()
	p.welcome(conn, below, name)
}

// turnAway refuses who has a certificate of the CA and is no member. A node that has
// left, or was replaced, has to learn that: its calls are answered so, for a moment.
func (p *Port) turnAway(ctx context.Context, conn net.Conn, protocol string, shown *x509.Certificate, served *inbox) {
	if protocol == callProtocol && p.o.Refusal != nil {
		_ = conn.SetDeadline(time.Time{})
		served.put(conn)
		select {
		case <-time.After(outsideTime):
		case <-ctx.Done():
		}
	}
	why := "no member"
	switch says := control.ReadCertificate(shown); {
	case p.roster.leaves(says.Name):
		why = hasLeft
	case says.Incarnation != "" && !says.Person && time.Since(time.Unix(says.Issued, 0)).Abs() <= farewell:
		why = isNew
	}
	p.refuse(conn, why, fmt.Errorf("certificate %q, issued %v", shown.Subject, shown.NotBefore.UTC()))
}

// The reasons for refusing a node that was a member until a moment ago, and one that has got its
// certificate a moment ago: it may have joined before this node hears of that.
const (
	hasLeft = "left"
	isNew   = "new"
)

// refusals are the reasons for which connections are refused, as the metric has them.
var refusals = []string{
	"busy", "timeout", "tls", "no member", hasLeft, isNew, "bad hello", "bad join", "join",
	foreignCluster.String(), foreignNode.String(), shardClosed.String(),
}

// cuts are the errors of connections that ended, at either side, before it was known whose
// they were: probes leave them behind, and members that restart.
var cuts = []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE, context.Canceled}

// refuse closes a connection that is not let in. One that was cut off is nobody's worry.
func (p *Port) refuse(conn net.Conn, why string, err error) {
	if slices.ContainsFunc(cuts, func(cut error) bool { return errors.Is(err, cut) }) {
		p.o.Log.Debug("cluster connection closed during the handshake", "peer", conn.RemoteAddr().String(), "err", err)
		_ = conn.Close()
		return
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		why = "timeout" // a machine that has lost its power, too: nothing is known of who it is
	}
	p.refused.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", why)))
	level := slog.LevelWarn
	if why == shardClosed.String() {
		level = slog.LevelDebug // it is being reopened
	} else if why == hasLeft || why == isNew {
		level = slog.LevelInfo
	}
	if left, ok := p.notes.take(why, time.Now()); ok {
		p.o.Log.Log(context.Background(), level, "cluster connection refused", "peer", conn.RemoteAddr().String(), "reason", why, "err", err, "not_logged", left)
	}
	_ = conn.Close()
}

// Probe connects to a member and hangs up. The error of a machine that is up
// while the process is not is syscall.ECONNREFUSED.
func (p *Port) Probe(ctx context.Context, name string) error {
	conn, err := p.connect(ctx, name)
	if err != nil {
		return err
	}
	return conn.Close()
}

// peeked is a plain connection whose first byte has been read.
type peeked struct {
	net.Conn
	first []byte
}

func peek(conn net.Conn) (*peeked, error) {
	first := make([]byte, 1)
	if _, err := conn.Read(first); err != nil {
		return nil, err
	}
	return &peeked{conn, first}, nil
}

func (c *peeked) protocol() string {
	if strings.HasPrefix(http2Preface, string(c.first)) {
		return callProtocol
	}
	return raftProtocol
}

// http2Preface begins every HTTP/2 connection (RFC 9113, section 3.4).
const http2Preface = "PRI * HTTP/2.0"

// Read implements net.Conn.
func (c *peeked) Read(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// inbox is a listener of connections that have been admitted.
type inbox struct {
	address net.Addr
	conns   chan net.Conn
	done    chan struct{}
	close   func()
}

var _ net.Listener = (*inbox)(nil)

func newInbox(address net.Addr) *inbox {
	done := make(chan struct{})
	return &inbox{address, make(chan net.Conn), done, sync.OnceFunc(func() { close(done) })}
}

// put waits until the connection is taken, and closes it if it never is.
func (i *inbox) put(conn net.Conn) {
	select {
	case i.conns <- conn:
	case <-i.done:
		_ = conn.Close()
	}
}

// Accept implements net.Listener.
func (i *inbox) Accept() (net.Conn, error) {
	select {
	case conn := <-i.conns:
		return conn, nil
	case <-i.done:
		return nil, http.ErrServerClosed
	}
}

// Close implements net.Listener.
func (i *inbox) Close() error {
	i.close()
	return nil
}

// Addr implements net.Listener.
func (i *inbox) Addr() net.Addr { return i.address }
