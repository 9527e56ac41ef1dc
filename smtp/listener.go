package smtp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/goroutine"
	"quorumta/security/credential"
	"quorumta/smtp/wire"
	"quorumta/telemetry/transcript"
)

const (
	// rejectTimeout limits the time spent on rejecting a connection, and maxRejecters the number of goroutines
	// that do so.
	rejectTimeout = 3 * time.Second
	maxRejecters  = 64
	// acceptPause is the wait after a temporary accept error.
	acceptPause = 100 * time.Millisecond
)

// localHoldLimit is how long local programs may hold back their mail, as "sendmail -odq" does.
const localHoldLimit = time.Hour

// endpoint serves connections with one version of a Listener's settings.
type endpoint struct {
	Listener
	*listenerState
	server       *Server
	isUnixSocket bool // the socket is a Unix socket
	wire         atomic.Pointer[wire.Options]
}

// applyLimits rebuilds the wire options that new connections use.
func (p *endpoint) applyLimits(l *Limits) {
	s := p.server
	o := &wire.Options{
		Hostname:        s.o.Hostname,
		Backend:         p,
		RequireTLS:      p.TLS == TLSRequire,
		Offers:          p.offers,
		Greet:           p.chooseGreeting,
		Now:             s.o.Now,
		Greeting:        p.Options.Greeting,
		MaxMessageBytes: cmp.Or(p.Options.MaxMessageBytes, l.MaxMessageBytes),
		MaxRecipients:   cmp.Or(p.Options.Recipients, l.Recipients),
		MaxCommandBytes: l.MaxCommandBytes,
		MaxLineBytes:    l.MaxLineBytes,
		MaxErrors:       l.MaxErrors,
		IdleTimeout:     l.IdleTimeout,
		OnReply:         s.metrics.countReply,
		OnRejected:      p.reportRejection,
		OnFailed:        p.reportFailure,
		Log:             s.o.Log.With("listener", p.Name),
	}
	if p.TLS == TLSOffer || p.TLS == TLSRequire {
		o.TLS = p.TLSConfig
	}
	if len(p.Logins) > 0 {
		o.Login = p.checkPassword
		o.IsSecret = credential.IsSecret
		o.CertificateLogin = p.certificateLogin
	}
	p.wire.Store(o)
}

// serve runs a connection that acquireSlot has admitted.
func (p *endpoint) serve(conn net.Conn) {
	goroutine.GrowStack()
	defer p.server.releaseSlot()
	if c, done := p.openConnection(conn); c != nil {
		defer done()
		c.Serve()
	}
}

// backOffIfTemporary reports whether an accept error is temporary, such as a lack of file descriptors, and
// pauses if it is.
func (p *endpoint) backOffIfTemporary(err error) bool {
	var temporary interface{ Temporary() bool }
	if !errors.As(err, &temporary) || !temporary.Temporary() {
		return false
	}
	p.server.o.Log.Warn("cannot accept connections", "listener", p.Name, "error", err)
	select {
	case <-time.After(acceptPause):
	case <-p.server.abortCtx.Done():
	}
	return true
}

// rejectConnection sends 421 to a connection that will not be served. On a plaintext connection this does not
// block. If a TLS handshake or PROXY header must come first, one of a limited number of goroutines does it, or
// the connection is just closed.
func (p *endpoint) rejectConnection(conn net.Conn, cause error, headerRead bool) {
	p.server.metrics.countConnection(p.Name, resultLabel(cause))
	if p.TLS != TLSImplicit && (headerRead || p.Proxy == "") {
		p.sendConnectionRejection(conn, cause)
		return
	}
	if !p.server.rejecters.slots.TryAcquire(1) {
		_ = conn.Close()
		return
	}
	p.server.rejecters.running.Go(func() {
		defer p.server.rejecters.slots.Release(1)
		p.handshakeAndReject(conn, cause, headerRead)
	})
}

// handshakeAndReject reads the PROXY header and sets up TLS, if the listener needs them, and then rejects the
// connection.
func (p *endpoint) handshakeAndReject(conn net.Conn, cause error, headerRead bool) {
	ctx, cancel := context.WithTimeout(p.server.abortCtx, rejectTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if !headerRead {
		proxied, err := p.readProxyHeader(conn)
		if err != nil {
			_ = conn.Close()
			return
		}
		conn = proxied
	}
	if p.TLS == TLSImplicit {
		conn = tls.Server(conn, p.TLSConfig)
	}
	p.sendConnectionRejection(conn, cause)
}

// sendConnectionRejection sends 421 and closes the connection. The enhanced code distinguishes server overload
// from a connection limit (RFC 3463, section 3).
func (p *endpoint) sendConnectionRejection(conn net.Conn, cause error) {
	code := gosmtp.EnhancedCode{4, 7, 0}
	if cause == errDraining || cause == errLowMemory || cause == errOverloaded {
		code = gosmtp.EnhancedCode{4, 3, 2}
	}
	p.reportRejectedConnection(conn, code, cause)
	wire.RejectConnection(conn, code, cause.Error(), rejectTimeout)
}

// openConnection identifies and registers a client. It returns the connection to serve and a cleanup function,
// or nils if it rejected the client. It is separate from serve so that its stack frame does not last as long
// as the connection.
func (p *endpoint) openConnection(transport net.Conn) (c *wire.Conn, done func()) {
	conn, err := p.readProxyHeader(transport)
	if err != nil {
		if !errors.Is(err, errHealthCheck) {
			p.server.metrics.countConnection(p.Name, resultLabel(err))
			p.reportMissingProxyHeader(conn)
			p.server.o.Log.Warn("missing or invalid PROXY header from a load balancer", "listener", p.Name, "client", conn.RemoteAddr().String(), "error", err)
		}
		_ = conn.Close()
		return nil, nil
	}
	addr := clientAddr(conn)
	stream := conn
	if p.TLS == TLSImplicit {
		stream = wire.WrapTLS(conn, p.TLSConfig)
	}
	clientState := &connState{addr: addr, app: apiClientOf(conn), account: peerAccount(conn), transport: transport}
	if tcp, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		clientState.port = uint16(tcp.Port)
	}
	if tcp, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		clientState.server = tcp.AddrPort()
	}
	ctx := transcript.NewContext(withConnState(p.server.abortCtx, clientState), p.openTranscript(addr))
	c = wire.NewConn(ctx, stream, p.wire.Load())
	clientState.conn = c
	if clientState.app != nil {
		clientState.credential = clientState.app.Credential
	}
	c.SetLogin(clientState.account)
	if state := proxyTLSState(conn); state != nil {
		c.AssumeTLS(state)
	}
	if clientState.app != nil && clientState.app.TLS != nil {
		c.AssumeTLS(clientState.app.TLS)
	}
	if p.isInNetwork(addr, p.Options.PlaintextLogins) {
		c.AllowPlaintextAuth()
	}
	declared := clientState.app == nil && p.isDeclaredClient(addr)
	bareLF := (declared || p.isInNetwork(addr, p.Options.BareLF)) && !p.isInNetwork(addr, p.Options.Strict)
	if bareLF {
		c.AllowBareLF()
	}
	if bareLF || p.submissionRules(addr, declared) != nil {
		c.TolerateMalformedCommands()
	}
	if c.IsTolerant() && clientState.app == nil { // the API rejects content rather than alter it
		c.RepairContent()
	}
	client, err := p.admitClient(c, clientState)
	if err != nil {
		p.rejectConnection(conn, err, true)
		return nil, nil
	}
	p.server.metrics.countConnection(p.Name, "served")
	p.server.metrics.addOpenConnections(1)
	return c, func() {
		p.server.metrics.addOpenConnections(-1)
		p.server.unregisterClient(c, client)
		clientState.close()
	}
}

// admitClient counts a connection against the limit for its client, and returns the key for unregisterClient.
func (p *endpoint) admitClient(c *wire.Conn, v *connState) (clientKey, error) {
	client := clientKey{Net: clientPrefix(v.addr), Account: v.account}
	if p.Options.PerClient > 0 {
		client.Listener = p.Name
		return client, p.server.registerClient(c, client, p.Options.PerClient)
	}
	limits := p.server.limits.Load()
	err := p.server.registerClient(c, client, limits.PerClient)
	if err == errPerClient && limits.PerOwnClient > limits.PerClient && p.isOwnConnection(v, "") {
		err = p.server.registerClient(c, client, limits.PerOwnClient)
	}
	return client, err
}

// isInNetwork reports whether a client is in the named network. No client is in the network "".
func (p *endpoint) isInNetwork(client netip.Addr, name string) bool {
	return name != "" && p.policy().Env.InNetwork(client, name)
}

// openTranscript returns the transcript of a new connection from addr.
func (p *endpoint) openTranscript(addr netip.Addr) *transcript.Session {
	return p.server.o.Transcripts.Open(transcript.Peer{Addr: netip.AddrPortFrom(addr, 0), Listener: p.Name})
}

// readProxyHeader reads the PROXY header if conn comes from a trusted load balancer. It returns a usable
// connection even on error.
func (p *endpoint) readProxyHeader(conn net.Conn) (net.Conn, error) {
	if p.Proxy == "" || !p.policy().Env.InNetwork(clientAddr(conn), p.Proxy) {
		return conn, nil
	}
	stop := context.AfterFunc(p.server.abortCtx, func() { _ = conn.Close() })
	defer stop()
	return ReadProxyHeader(conn)
}

// ClientAddr returns the client's address from the context that is passed to Logins, or the zero Addr if it has
// none.
func ClientAddr(ctx context.Context) netip.Addr { return connStateFrom(ctx).addr }

// offers returns the client-specific ESMTP extensions for the connection that ctx belongs to.
func (p *endpoint) offers(ctx context.Context) wire.Offers {
	addr := connStateFrom(ctx).addr
	env := p.policy().Env
	o := wire.Offers{PrivateExtension: p.commandSettings(connStateFrom(ctx)).Extension(), RetryToken: p.Options.Deduplicate != deduplicateOff}
	for keyword, net := range p.Extensions {
		if !env.InNetwork(addr, net) {
			o.Withheld = append(o.Withheld, keyword)
		}
	}
	switch {
	case p.MaxHold > 0 && (p.HoldFrom == "" || env.InNetwork(addr, p.HoldFrom)):
		o.MaxHold = p.MaxHold
	case p.MaxHold == 0 && p.isUnixSocket:
		o.MaxHold = localHoldLimit
	}
	o.Priority = p.PriorityFrom != "" && env.InNetwork(addr, p.PriorityFrom)
	o.DeliverBy = p.DeliverByFrom != "" && env.InNetwork(addr, p.DeliverByFrom)
	o.MinDeliverBy = p.MinDeliverBy
	return o
}

// NewSession implements wire.Backend.
func (p *endpoint) NewSession(c *wire.Conn) (wire.Session, error) {
	return newSession(p, c, connStateFrom(c.Context())), nil
}
