package site

import (
	"context"

	"quorumta/delivery/breaker"
	"quorumta/delivery/failover"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/sasl"
	"quorumta/security/tlspolicy"
)

// Diagnostic is a private copy of a destination, for diagnosis. It sets up a session with the code and the settings of a
// delivery, but shares only the budget of failed logins and its successes with the destination. It is
// used by one goroutine.
type Diagnostic struct {
	*Site
	// Login makes a login attempt by calling send, or returns an error without calling it.
	Login func(credentials sasl.Login, send func() error) error

	// These fields say how far the last session has got.
	//
	// Host is the host that has accepted the connection, and LocalIP is our end of it.
	Host    route.Host
	LocalIP string
	// Negotiated is set once it is settled whether the session uses TLS. TLS is as in transport.Peer, and
	// Downgraded is set if a better handshake has failed.
	Negotiated, Downgraded bool
	TLS                    string
	// LoggedIn is set if the host has accepted the credentials of User.
	LoggedIn bool
	User     string
	// CredentialsWithheld is set if the credentials were not sent, because another host has rejected them.
	CredentialsWithheld bool
}

// NewDiagnostic returns a Diagnostic for t.
func (s *Set) NewDiagnostic(t route.Target) *Diagnostic {
	o := s.o
	o.Permit = nil
	private := New(o)
	private.rules.Store(&rules{profiles: s.ProviderProfiles(), generation: 1})
	private.parent = s
	private.systemRoots = s.systemRoots
	private.SetTransports(*s.transports.Load())
	private.diagnostic = &Diagnostic{Site: private.Site(t, Origin{}), Login: func(_ sasl.Login, send func() error) error { return send() }}
	return private.diagnostic
}

// Connect is like Site.Connect. A session also ends the connection failures of the real destination, unless it has
// needed a TLS downgrade, for which mail would wait.
func (t *Diagnostic) Connect(ctx context.Context, policy *tlspolicy.Policy, purpose limit.Purpose) (transport.Conn, *Failure) {
	t.set.o.LoginPurpose = purpose
	conn, failure := t.Site.Connect(ctx, policy)
	if failure == nil && !t.Downgraded {
		t.set.parent.markReachable(t.key, t.LoggedIn)
	}
	return conn, failure
}

// markReachable records that a trial has opened a session with the destination that has the key, if there is one. A
// trial that has omitted the destination's login proves nothing.
func (s *Set) markReachable(key string, loggedIn bool) {
	s.mu.Lock()
	one := s.sites[key]
	s.mu.Unlock()
	if one == nil {
		return
	}
	if _, refusing := one.Refusal(); refusing { // only mail can show that a refusal has ended
		return
	}
	one.mu.Lock()
	defer one.mu.Unlock()
	hasLogin := one.target.Egress != nil && one.target.Egress.Login != nil
	if !one.broken && (loggedIn || !hasLogin) {
		one.markReachableLocked()
	}
}

// envelopeProber is an SMTP or LMTP session.
type envelopeProber interface {
	ProbeEnvelope(ctx context.Context, from, to mail.Address) (transport.Result, error)
}

// OfferEnvelope sends MAIL and RCPT over conn, a connection of the trial, and aborts the transaction. The result holds the
// replies that have arrived, and the failure is nil if the host has accepted both commands.
func (t *Diagnostic) OfferEnvelope(ctx context.Context, conn transport.Conn, from, to mail.Address) (transport.Result, *Failure) {
	if l, ok := conn.(*localConn); ok {
		conn = l.Conn
	}
	prober, ok := conn.(envelopeProber)
	if !ok {
		return transport.Result{}, localFailure("the transport cannot verify recipients")
	}
	res, err := prober.ProbeEnvelope(ctx, from, to)
	switch {
	case res.Mail.Code != 0 && !res.Mail.Positive():
		return res, &Failure{Kind: event.ErrorSender, Reply: res.Mail}
	case res.AnyRcptAccepted():
		return res, nil
	case res.Rcpts[0].Code == 0 && err != nil:
		return res, sessionFailure("", "", err)
	}
	return res, &Failure{Kind: event.ErrorRecipient, Reply: res.Rcpts[0]}
}

// IsThrottling reports whether f only asks us to come back later.
func (t *Diagnostic) IsThrottling(f *Failure) bool {
	return breaker.Classify(f.Kind, t.Classify(f.Kind, f.Reply), f.Reply) == breaker.Throttling
}

// recordConnection starts the record of a new session. t may be nil.
func (t *Diagnostic) recordConnection(h route.Host, localIP string) {
	if t != nil {
		*t = Diagnostic{Site: t.Site, Login: t.Login, Host: h, LocalIP: localIP}
	}
}

// recordTLS records the result of the TLS negotiation. t may be nil.
func (t *Diagnostic) recordTLS(n *negotiation, conn *smtpclient.Conn) {
	if t != nil {
		t.Negotiated = true
		t.Downgraded = n.level > failover.Best
		t.TLS = describeTLS(conn.TLS(), n.rule)
	}
}

// Quote formats the failure for a metric label.
func (f *Failure) Quote() string { return breaker.Quote(f.Reply) }
