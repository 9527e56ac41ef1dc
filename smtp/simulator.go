package smtp

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"net/textproto"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/smtp/wire"
)

// newOfflineServer returns a server for o that opens no listener, logs nothing and delays no reply, and an endpoint for each
// of the listeners of o.
func newOfflineServer(o Options) (*Server, map[string]*endpoint, error) {
	listeners := o.Listeners
	o.Listeners = nil
	o.Log = slog.New(slog.DiscardHandler)
	server, err := New(o)
	if err != nil {
		return nil, nil, err
	}
	server.skipsDelays = true
	endpoints := map[string]*endpoint{}
	for _, l := range listeners {
		p := &endpoint{Listener: l, listenerState: &listenerState{}, server: server, isUnixSocket: strings.HasPrefix(l.Address, "/")}
		p.applyLimits(server.limits.Load())
		endpoints[l.Name] = p
	}
	return server, endpoints, nil
}

// Simulator serves simulated clients with the sessions of an offline server. It must be used by one goroutine, for one
// client at a time.
type Simulator struct {
	server    *Server
	endpoints map[string]*endpoint
	// rejection explains the latest reply, if that was a rejection.
	rejection Rejection
}

// SimulatedClient describes a client of a Simulator.
type SimulatedClient struct {
	Listener string
	Addr     netip.Addr
	// Login is the user who has logged in, the system account on a Unix socket, or the name of the key on the API's listener.
	Login string
	// TLS encrypts the session even if the listener does not require that.
	TLS bool
	// AnyPassword makes the listener offer AUTH, and accept every password without asking a backend.
	AnyPassword bool
}

// NewSimulator returns a Simulator for the listeners, limits and policy of o, which passes accepted mail to o.Store.
func NewSimulator(o Options) (s *Simulator, err error) {
	s = &Simulator{}
	o.OnRejected = func(r Rejection) { s.rejection = r }
	s.server, s.endpoints, err = newOfflineServer(o)
	return s, err
}

// simulatedTimeout limits a simulated client's wait for the server, whose stages and lookups have shorter timeouts.
const simulatedTimeout = 5 * time.Minute

// SimulatedSession is the client's end of a session with a Simulator. Its first reply is the greeting.
type SimulatedSession struct {
	// OnReplyLine, if not nil, receives each line of a reply.
	OnReplyLine func(line string)

	simulator *Simulator
	conn      net.Conn
	replies   *textproto.Reader
	// served is the server's end. The client may inspect it while the server waits for a command.
	served *wire.Conn
	// close ends the session and waits for the server.
	close func()
}

// SimulatedReply is a reply in a SimulatedSession.
type SimulatedReply struct {
	mail.Reply
	// Rule is the rule that has caused a rejection, if any.
	Rule string
	// Assigned is the name that an entry or a rule has given to the transaction's application so far, or "".
	Assigned string
}

// Connect starts a session, which the caller must close. If ctx ends before that, the Simulator stops serving clients.
func (s *Simulator) Connect(ctx context.Context, c SimulatedClient) (*SimulatedSession, error) {
	configured := s.endpoints[c.Listener]
	if configured == nil {
		return nil, fmt.Errorf("no listener is named %s", c.Listener)
	}
	p := configured.forSimulatedClient(c)
	clientConn, transport, err := c.dial(p)
	if err != nil {
		return nil, fmt.Errorf("cannot simulate a connection: %w", err)
	}
	served, unregister := p.openConnection(transport)
	if served == nil {
		_ = clientConn.Close()
		return nil, fmt.Errorf("the listener %s has refused the simulated connection", c.Listener)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer unregister()
		served.Serve()
	}()
	stop := context.AfterFunc(ctx, s.server.stop)
	return &SimulatedSession{simulator: s, conn: clientConn, replies: textproto.NewReader(bufio.NewReader(clientConn)), served: served, close: func() {
		defer stop()
		_ = clientConn.Close()
		<-ended
	}}, nil
}

// dial returns both ends of a connection to p.
func (c SimulatedClient) dial(p *endpoint) (clientConn, serverConn net.Conn, err error) {
	if !p.IsAPI && !p.isUnixSocket {
		clientConn, serverConn = net.Pipe()
		return clientConn, remoteConn{serverConn, c.Addr}, nil
	}
	peer := AuthenticatedConn{Account: c.Login}
	if p.IsAPI {
		peer.Addr = c.Addr
		peer.Application = &APIClient{Name: c.Login}
	}
	clientConn, peer.UnixConn, err = socketpair()
	return clientConn, peer, err
}

// forSimulatedClient returns a copy of p that takes the client's TLS handshake, PROXY header and login for granted. As
// in a real session, the connect stage precedes STARTTLS and AUTH.
func (p *endpoint) forSimulatedClient(client SimulatedClient) *endpoint {
	mode := p.TLS
	simulated := &endpoint{Listener: p.Listener, listenerState: p.listenerState, server: p.server, isUnixSocket: p.isUnixSocket}
	simulated.TLS = TLSOff
	simulated.Proxy = ""
	simulated.applyLimits(p.server.limits.Load())
	if client.AnyPassword {
		simulated.wire.Load().Login = func(_ context.Context, name, _ string) (string, error) { return strings.ToLower(name), nil }
	}
	encrypted := &tls.ConnectionState{Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256, HandshakeComplete: true}
	simulated.wire.Load().Greet = func(c *wire.Conn) wire.Greeting {
		if mode == TLSImplicit {
			c.AssumeTLS(encrypted)
		}
		greeting := simulated.chooseGreeting(c)
		if mode == TLSRequire || (mode == TLSOffer && client.TLS) {
			c.AssumeTLS(encrypted)
		}
		c.SetLogin(client.Login)
		greeting.Delay = 0
		return greeting
	}
	return simulated
}

// remoteConn makes a connection appear to come from addr over TCP.
type remoteConn struct {
	net.Conn
	addr netip.Addr
}

// RemoteAddr implements net.Conn.
func (c remoteConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.addr, 25025))
}

// Close ends the session.
func (s *SimulatedSession) Close() { s.close() }

// SendLine sends a line with CRLF.
func (s *SimulatedSession) SendLine(line string) error {
	_ = s.conn.SetDeadline(time.Now().Add(simulatedTimeout))
	if _, err := io.WriteString(s.conn, line+"\r\n"); err != nil {
		return fmt.Errorf("the simulated session has ended: %w", err)
	}
	return nil
}

// Command sends a line and returns the reply.
func (s *SimulatedSession) Command(line string) (SimulatedReply, error) {
	if err := s.SendLine(line); err != nil {
		return SimulatedReply{}, err
	}
	reply, err := s.ReadReply()
	const closing = 221
	if err != nil || reply.Code >= 400 || reply.Code == closing { // the server may be closing the session
		return reply, err
	}
	if current, ok := s.served.Session().(*session); ok && current.tx != nil {
		reply.Assigned = current.tx.application
	}
	return reply, nil
}

// SendContent sends a message after DATA, and returns the reply. The server may reply before the end, and then reads no more.
func (s *SimulatedSession) SendContent(content io.Reader) (SimulatedReply, error) {
	var sending sync.WaitGroup
	sending.Go(func() {
		w := textproto.NewWriter(bufio.NewWriter(s.conn)).DotWriter()
		if _, err := io.Copy(w, content); err == nil {
			_ = w.Close() // after an error, ReadReply fails too
		}
	})
	reply, err := s.ReadReply()
	_ = s.conn.SetWriteDeadline(time.Now())
	sending.Wait()
	return reply, err
}

// ReadReply returns the last line of the next reply.
func (s *SimulatedSession) ReadReply() (SimulatedReply, error) {
	_ = s.conn.SetReadDeadline(time.Now().Add(simulatedTimeout))
	for {
		line, err := s.replies.ReadLine()
		if err != nil {
			return SimulatedReply{}, fmt.Errorf("the simulated session has ended: %w", err)
		}
		if s.OnReplyLine != nil {
			s.OnReplyLine(line)
		}
		if len(line) > 3 && line[3] == '-' {
			continue
		}
		reply, _ := providers.ParseReply(line) // our server wrote it
		reply.Text = strings.TrimSpace(reply.Text)
		rejection := s.simulator.rejection
		s.simulator.rejection = Rejection{}
		return SimulatedReply{Reply: reply, Rule: rejection.Rule, Assigned: rejection.Assigned}, nil
	}
}
