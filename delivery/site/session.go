package site

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"

	"quorumta/delivery/egress"
	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
	"quorumta/telemetry/transcript"
)

// smtpsPort is the implicit TLS port (RFC 8314).
const smtpsPort = 465

// session is an open SMTP or LMTP session with one host. It implements transport.Conn.
type session struct {
	*smtpclient.Conn
	peer transport.Peer
	site *Site
	host route.Host
	// messages and domains track usage against the server's LIMITS (RFC 9422, section 4).
	messages int
	domains  map[string]bool
	// retired is set if the session must not be reused. A hop that has refused content may go on doing so in that
	// session after a repair, and the deliveries of other sessions would then put the blame on the mail.
	retired bool
	// mayLackLogin is set if the session authenticated with a token from Tokens, which can expire, or if credentials were
	// withheld from the host.
	mayLackLogin bool
	// level is the session's TLS level. onDelivery, unless nil, is called when it has delivered a message.
	level      failover.TLSLevel
	onDelivery func()
}

var (
	_ verifier       = (*session)(nil)
	_ envelopeProber = (*session)(nil)
	// The LMTP transport gets these methods from smtpclient.Conn too.
	_ verifier       = (*smtpclient.Conn)(nil)
	_ envelopeProber = (*smtpclient.Conn)(nil)
)

// Send implements transport.Conn. Recipients beyond the server's limit on domains per session get a locally
// generated 452 reply.
func (s *session) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	s.messages++
	maximum := s.Extensions().MaxDomains
	if maximum == 0 {
		return s.transact(ctx, m)
	}
	now := *m
	now.Recipients = nil
	var sent []int
	for i, r := range m.Recipients {
		if d := r.Address.Domain; s.domains[d] || len(s.domains) < maximum {
			if s.domains == nil {
				s.domains = map[string]bool{}
			}
			s.domains[d] = true
			now.Recipients = append(now.Recipients, r)
			sent = append(sent, i)
		}
	}
	res, err := s.transact(ctx, &now)
	rcpts := make([]mail.Reply, len(m.Recipients))
	for i := range rcpts {
		rcpts[i] = mail.Reply{Code: 452, Enhanced: "4.5.3", Text: "the server's limit on recipient domains per session has been reached"}
	}
	for i, n := range sent {
		rcpts[n] = res.Rcpts[i]
	}
	res.Rcpts = rcpts
	return res, err
}

// Closed implements transport.Conn. It also returns true once the session is retired or has reached the server's
// limits.
func (s *session) Closed() bool {
	extensions := s.Extensions()
	return s.Conn.Closed() || s.retired || (extensions.MaxMessages > 0 && s.messages >= extensions.MaxMessages) ||
		(extensions.MaxDomains > 0 && len(s.domains) >= extensions.MaxDomains)
}

// Peer implements transport.Conn.
func (s *session) Peer() transport.Peer { return s.peer }

// Close implements transport.Conn. It sends QUIT and closes the session.
func (s *session) Close(ctx context.Context) {
	s.Quit(ctx)
	s.site.markDisconnected()
}

// openSession sets up a session over nc. If TLS fails and failover.Next says so, it reconnects with a lower TLS
// level. It also reconnects if a small ClientHello may help (hello.go).
func (c *connector) openSession(ctx context.Context, rule *tlspolicy.Rule, h route.Host, nc net.Conn) (*session, *Failure) {
	t := negotiation{connector: c, rule: rule, host: h}
	t.applyCachedDowngrade()
	t.applyCachedSmallHello()
	for isRetry := false; ; {
		conn, failure := t.greet(ctx, nc)
		if failure == nil {
			t.cacheDowngrade(conn)
			return conn, nil
		}
		if t.helloDropped && !t.smallHello && ctx.Err() == nil {
			t.smallHello = true
		} else {
			t.recordFailure(failure, isRetry)
			step := failover.Next(c.history)
			if step.Action != failover.LowerTLS || ctx.Err() != nil {
				return nil, failure
			}
			t.level = step.Level
			isRetry = true
		}
		var err error
		nc, err = c.dial(ctx, h)
		if err != nil {
			return nil, c.recordSessionFailure(connectFailure(h, err), h)
		}
	}
}

// negotiation holds the state of session setup with one host.
type negotiation struct {
	*connector
	rule *tlspolicy.Rule
	host route.Host
	// endpoints holds the local and remote IP addresses.
	endpoints tlspolicy.Endpoints
	level     failover.TLSLevel
	// recentLevel is the level that the address has recently needed. handshakeFailed and timedOut describe the
	// failures so far.
	recentLevel               failover.TLSLevel
	handshakeFailed, timedOut bool
	// smallHello omits the post-quantum key share. helloDropped is set if the full ClientHello has just gone unanswered.
	smallHello, helloDropped bool
}

// greet reads the greeting, sends EHLO, negotiates TLS and authenticates. No message data is sent before that.
func (n *negotiation) greet(ctx context.Context, nc net.Conn) (*session, *Failure) {
	n.endpoints = tlspolicy.Endpoints{Local: ipString(nc.LocalAddr()), Remote: n.host.Addr.String()}
	ctx = transcript.NewContext(ctx, n.openTranscript(n.host))
	n.set.diagnostic.recordConnection(n.host, n.endpoints.Local)
	nc = smtpclient.WrapOnPath(nc, n.path)
	if n.usesImplicitTLS() {
		tc, err := n.handshake(ctx, nc)
		if err != nil {
			_ = nc.Close()
			transcript.FromContext(ctx).Add(transcript.Note, err.Error())
			n.recordHandshake(ctx, nil, err)
			return nil, n.toFailure(&transport.Error{Phase: transport.PhaseTLS, Err: err})
		}
		nc = tc
	}
	o := n.settings.SMTP
	o.Timeouts.TLS = n.handshakeTimeout(ctx)
	if n.usesShortTimeouts() && (o.Timeouts.Greeting == 0 || o.Timeouts.Greeting > shortGreetingTimeout) {
		o.Timeouts.Greeting = shortGreetingTimeout
	}
	egressSettings := n.target.Egress
	if egressSettings != nil {
		o.Hostname = cmp.Or(egressSettings.HeloName, o.Hostname)
	}
	conn, err := smtpclient.Greet(ctx, nc, o)
	if err == nil {
		err = n.startTLS(ctx, conn)
	}
	if err != nil {
		return nil, n.toFailure(err)
	}
	if rejection := n.rule.CheckRequireTLS(conn.Extensions().RequireTLS && conn.TLS() != nil); rejection != nil {
		conn.Quit(ctx)
		return nil, policyFailure(n.host, rejection)
	}
	n.set.diagnostic.recordTLS(n, conn)
	if l := egressSettings.LoginFor(n.host.Name, n.host.Port); l != nil {
		if failure := n.login(ctx, conn, l); failure != nil {
			return nil, failure
		}
	}
	mayLackLogin := n.token != "" || egressSettings.WithholdsLogin()
	return &session{Conn: conn, site: n.Site, host: n.host, peer: n.peer(conn), mayLackLogin: mayLackLogin, level: n.level}, nil
}

// peer returns the identity, capabilities and limits of the remote host.
func (n *negotiation) peer(conn *smtpclient.Conn) transport.Peer {
	extensions := conn.Extensions()
	p := transport.Peer{
		Host: n.host.Name, IP: n.host.Addr.String(), TLS: describeTLS(conn.TLS(), n.rule),
		FinalDelivery: n.settings.SMTP.LMTP, RelaysDSN: extensions.DSN, SupportsDeliverBy: extensions.DeliverBy > 0,
		MaxRecipients: extensions.MaxRecipients, SevenBit: !extensions.EightBit,
	}
	if state := conn.TLS(); state != nil && state.CurveID != 0 {
		p.KeyExchange = state.CurveID.String()
	}
	if egressSettings := n.target.Egress; egressSettings != nil {
		p.MaxMessages = egressSettings.Limits.Messages
		if egressSettings.Limits.Recipients > 0 && (p.MaxRecipients == 0 || egressSettings.Limits.Recipients < p.MaxRecipients) {
			p.MaxRecipients = egressSettings.Limits.Recipients
		}
	}
	return p
}

// login authenticates the session. A failure is attributed to the destination, not to a message, and its text
// names the user and the reason.
func (n *negotiation) login(ctx context.Context, conn *smtpclient.Conn, l *egress.Login) *Failure {
	h := n.host
	encrypted := conn.TLS() != nil && conn.TLS().Version >= tls.VersionTLS12
	// With an optional login the TLS policy accepts any host, so verify the certificate here.
	err := l.CheckSecurity(encrypted, encrypted && (n.rule.RequiresAuth() || (l.Optional && n.rule.Verify(conn.TLS(), n.baseTLS.RootCAs) == nil)))
	if l.Optional && (err != nil || len(conn.Extensions().Auth) == 0) {
		return nil
	}
	if err == nil {
		credentials, readErr := l.Credentials()
		if readErr == nil {
			credentials.Token = cmp.Or(n.token, credentials.Token)
			err := n.authenticate(ctx, conn, credentials)
			if err == nil {
				return nil
			}
			f := sessionFailure(h.Name, h.Addr.String(), err)
			f.Reply.Text = event.RemarkLogin + l.User + ": " + f.Reply.Text
			return f
		}
		err = readErr
	}
	transcript.FromContext(ctx).Add(transcript.Note, "cannot log in: "+err.Error())
	conn.Quit(ctx)
	return &Failure{
		Kind: event.ErrorAuth, Host: h.Name, IP: h.Addr.String(),
		Reply: mail.Reply{Enhanced: "4.7.0", Text: "login as " + l.User + ": " + err.Error()},
	}
}

// transportTLSConfig returns the transport's host-independent TLS configuration.
func (c *connector) transportTLSConfig() (*tls.Config, error) {
	cfg := &tls.Config{}
	if c.set.o.TLS != nil {
		cfg = c.set.o.TLS.Clone()
	}
	if egressSettings := c.target.Egress; egressSettings != nil {
		if err := egressSettings.TLS.Apply(cfg); err != nil {
			return nil, err
		}
	}
	return cfg, nil
}
