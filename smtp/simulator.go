package smtp

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"net/textproto"
	"strings"

	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/smtp/wire"
)

// Simulator serves simulated clients with the sessions of a server that opens no listener. Rules do not delay their
// replies. It must be used by one goroutine, for one client at a time.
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
}

// NewSimulator returns a Simulator for the listeners, limits and policy of o, which passes accepted mail to o.Store.
func NewSimulator(o Options) (*Simulator, error) {
	s := &Simulator{endpoints: map[string]*endpoint{}}
	listeners := o.Listeners
	o.Listeners = nil
	o.Log = slog.New(slog.DiscardHandler)
	o.OnRejected = func(r Rejection) { s.rejection = r }
	for _, stage := range []*Stage{&o.Policy.Connect, &o.Policy.Rcpt, &o.Policy.Content} {
		if *stage != nil {
			*stage = undelayedStage{*stage}
		}
	}
	var err error
	s.server, err = New(o)
	if err != nil {
		return nil, err
	}
	for _, l := range listeners {
		s.endpoints[l.Name] = &endpoint{Listener: l, listenerState: &listenerState{}, server: s.server, isUnixSocket: strings.HasPrefix(l.Address, "/")}
	}
	return s, nil
}

// undelayedStage is a stage whose decisions have no delay.
type undelayedStage struct{ next Stage }

// Decide implements Stage.
func (u undelayedStage) Decide(ctx context.Context, m *StageInput) (Decision, error) {
	d, err := u.next.Decide(ctx, m)
	d.Delay = 0
	return d, err
}

// SimulatedSession is the client's end of a session with a Simulator. Its first reply is the greeting.
type SimulatedSession struct {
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

// Connect starts a session, which ends with ctx. The caller must close it.
func (s *Simulator) Connect(ctx context.Context, c SimulatedClient) (*SimulatedSession, error) {
	configured := s.endpoints[c.Listener]
	if configured == nil {
		return nil, fmt.Errorf("no listener is named %s", c.Listener)
	}
	clientConn, serverConn, err := socketpair()
	if err != nil {
		return nil, fmt.Errorf("cannot simulate a connection: %w", err)
	}
	p := configured.forSimulatedClient(c)
	var transport net.Conn = remoteConn{serverConn, c.Addr}
	switch {
	case p.IsAPI:
		transport = AuthenticatedConn{UnixConn: serverConn, Account: c.Login, Addr: c.Addr, Application: &APIClient{Application: event.Application{Name: c.Login}}}
	case p.isUnixSocket:
		transport = AuthenticatedConn{UnixConn: serverConn, Account: c.Login}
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
	stop := context.AfterFunc(ctx, func() { _ = clientConn.Close() })
	return &SimulatedSession{simulator: s, conn: clientConn, replies: textproto.NewReader(bufio.NewReader(clientConn)), served: served, close: func() {
		stop()
		_ = clientConn.Close()
		<-ended
	}}, nil
}

// forSimulatedClient returns a copy of p that takes the client's TLS handshake, PROXY header and login for granted. As
// in a real session, the connect stage precedes STARTTLS and AUTH.
func (p *endpoint) forSimulatedClient(client SimulatedClient) *endpoint {
	mode := p.TLS
	simulated := &endpoint{Listener: p.Listener, listenerState: p.listenerState, server: p.server, isUnixSocket: p.isUnixSocket}
	simulated.TLS = TLSOff
	simulated.Proxy = ""
	simulated.applyLimits(p.server.limits.Load())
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

// Command sends a command and returns the reply.
func (s *SimulatedSession) Command(line string) (SimulatedReply, error) {
	if _, err := io.WriteString(s.conn, line+"\r\n"); err != nil {
		return SimulatedReply{}, fmt.Errorf("the simulated session has ended: %w", err)
	}
	reply, err := s.ReadReply()
	if err != nil || reply.Code >= 400 { // the server may be closing the session
		return reply, err
	}
	if current, ok := s.served.Session().(*session); ok && current.tx != nil {
		reply.Assigned = current.tx.application
	}
	return reply, nil
}

// SendContent sends a message after DATA, and returns the reply.
func (s *SimulatedSession) SendContent(content io.Reader) (SimulatedReply, error) {
	w := textproto.NewWriter(bufio.NewWriter(s.conn)).DotWriter()
	_, err := io.Copy(w, content)
	err = cmp.Or(err, w.Close())
	reply, readErr := s.ReadReply() // the server may reply before the end, and disconnect
	if readErr != nil {
		return reply, cmp.Or(err, readErr)
	}
	return reply, nil
}

// ReadReply returns the last line of the next reply.
func (s *SimulatedSession) ReadReply() (SimulatedReply, error) {
	for {
		line, err := s.replies.ReadLine()
		if err != nil {
			return SimulatedReply{}, fmt.Errorf("the simulated session has ended: %w", err)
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
