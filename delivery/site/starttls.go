package site

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"

	"go.opentelemetry.io/otel/codes"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// policyOf returns the TLS policy of a target.
func policyOf(t route.Target) *tlspolicy.Policy {
	if t.Policy != nil {
		return t.Policy
	}
	return tlspolicy.ModeOnly(tlspolicy.Mode(t.TLS))
}

// wantsTLS reports whether the session should use TLS if the server offers it.
func (n *negotiation) wantsTLS() bool { return n.rule.UseTLS() && n.level < failover.Plaintext }

// usesImplicitTLS reports whether the session starts with a TLS handshake. A transport that is configured for
// that never uses plaintext, whatever the policy allows.
func (n *negotiation) usesImplicitTLS() bool {
	return (n.target.Egress != nil && n.target.Egress.TLS.Implicit) || (n.host.Port == smtpsPort && n.wantsTLS())
}

// startTLS issues STARTTLS if the policy calls for it and the session is not yet encrypted.
func (n *negotiation) startTLS(ctx context.Context, conn *smtpclient.Conn) error {
	switch {
	case conn.TLS() != nil:
		n.recordHandshake(ctx, conn.TLS(), nil)
		return nil
	case !n.wantsTLS():
		return nil
	case !n.rule.RequiresTLS() && !conn.Extensions().StartTLS:
		n.reportTLSResult(ctx, nil, tlspolicy.ErrNotOffered)
		return nil
	}
	spanCtx, span := tracing.Start(ctx, "tls")
	defer span.End()
	err := conn.StartTLS(spanCtx, n.clientTLSConfig())
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	n.recordHandshake(ctx, conn.TLS(), err)
	return err
}

// handshake performs the handshake for implicit TLS.
func (n *negotiation) handshake(ctx context.Context, nc net.Conn) (net.Conn, error) {
	ctx, span := tracing.Start(ctx, "tls")
	defer span.End()
	tc, err := smtpclient.Handshake(ctx, nc, n.clientTLSConfig(), n.handshakeTimeout(ctx))
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
		return nil, err
	}
	return tc, nil
}

// reportTLSResult counts the result of a TLS negotiation for TLS reporting, unless we canceled it or will
// retry at a lower level.
func (n *negotiation) reportTLSResult(ctx context.Context, state *tls.ConnectionState, err error) {
	if ctx.Err() != nil {
		return
	}
	if errors.Is(err, transport.ErrNoTLS) {
		err = tlspolicy.ErrNotOffered
	}
	var e *transport.Error
	refused := errors.Is(err, tlspolicy.ErrNotOffered) || (errors.As(err, &e) && e.Reply.Code != 0)
	if err != nil && !refused && n.level == failover.Best && n.weakestLevel() > failover.Best {
		return // the negotiation will be retried
	}
	n.rule.RecordSession(n.endpoints, state, err, n.baseTLS.RootCAs)
}

// toFailure converts an error during session setup into a Failure. A host that cannot meet the sender's TLS
// requirement fails permanently; an interrupted handshake is temporary.
func (n *negotiation) toFailure(err error) *Failure {
	f := sessionFailure(n.host.Name, n.host.Addr.String(), err)
	n.timedOut = n.timedOut || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
	if tlspolicy.IsVerificationError(err) || f.Kind == event.ErrorTLSRequired {
		policyErr := policyFailure(n.host, n.rule.Reject(f.Reply.Text))
		f.Reply = policyErr.Reply
		f.Final = policyErr.Final
	}
	f.ViolatesTLSPolicy = n.rule.StricterThanRouter() && (f.Kind == event.ErrorTLS || f.Kind == event.ErrorTLSRequired)
	return f
}

// policyFailure returns the Failure for a host that does not satisfy the TLS policy.
func policyFailure(h route.Host, cause *tlspolicy.Rejection) *Failure {
	return &Failure{
		Kind: event.ErrorTLS, Host: h.Name, IP: h.Addr.String(), Final: cause.Permanent, ViolatesTLSPolicy: true,
		Reply: mail.Reply{Enhanced: cause.Enhanced, Text: cause.Text},
	}
}

// describeTLS returns the TLS version, cipher suite and verification method as text, or "" for plaintext.
func describeTLS(state *tls.ConnectionState, rule *tlspolicy.Rule) string {
	if state == nil {
		return ""
	}
	return tls.VersionName(state.Version) + " " + tls.CipherSuiteName(state.CipherSuite) + " " + rule.Verification()
}

// ipString returns the IP address of a TCP address as text, or "" for other kinds.
func ipString(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap().String()
	}
	return ""
}
