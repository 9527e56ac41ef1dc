package site

import (
	"cmp"
	"crypto/tls"
	"errors"

	"quorumta/delivery/failover"
	"quorumta/queue/event"
)

// weakestLevel returns the weakest level that the policy permits. Authenticated sessions are never downgraded.
func (n *negotiation) weakestLevel() failover.TLSLevel {
	switch {
	case n.rule.RequiresAuth() || !n.rule.UseTLS():
		return failover.Best
	case n.rule.RequiresTLS() || n.host.Port == smtpsPort || n.usesImplicitTLS():
		return failover.Legacy
	}
	return failover.Plaintext
}

// recordFailure adds a failed session to the history. sameAddress is set if it was not the first with this address.
func (n *negotiation) recordFailure(f *Failure, sameAddress bool) {
	try := failover.Try{
		Address: addressOf(n.host), Level: n.level, Class: n.Classify(f.Kind, f.Reply),
		WeakestLevel: n.weakestLevel(), SameTurn: sameAddress, FailsRequireTLS: f.Final,
	}
	switch {
	case f.Kind != event.ErrorTLS:
		try.Fault = failover.NoSession
	case f.Reply.Code == 421:
		try.Fault = failover.TLSClosed
	case f.Reply.Code != 0:
		try.Fault = failover.TLSRefused
	default:
		try.Fault = failover.HandshakeFailed
		try.BrokenTLS = n.recentLevel == failover.Plaintext || n.isDownForTLS()
		n.handshakeFailed = true
		if n.recentLevel == failover.Legacy {
			n.set.health.markDowngraded(n.endpointOf(n.host), failover.Best)
		}
	}
	n.history.Tries = append(n.history.Tries, try)
}

// isDownForTLS reports whether the whole destination has been unusable for PlaintextAfter, most recently because
// of TLS. Its few probes may then all go to new messages, which would keep the old ones waiting.
func (s *Site) isDownForTLS() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures > 0 && s.lastFailure.Kind == event.ErrorTLS && s.set.o.Now().Sub(s.failingSince) >= s.set.o.PlaintextAfter
}

// applyCachedDowngrade sets the first level to try. That is never plaintext, so TLS is used as soon as it recovers.
func (n *negotiation) applyCachedDowngrade() {
	n.recentLevel = n.set.health.levelFor(n.endpointOf(n.host))
	if n.recentLevel == failover.Legacy {
		n.level = min(n.recentLevel, n.weakestLevel())
	}
}

// cacheDowngrade arranges for the session's lowered TLS level to be cached for the host once s has delivered a message.
// Later sessions then need not wait for a handshake timeout or for PlaintextAfter. If s has negotiated TLS, it clears a
// cached downgrade to plaintext.
func (n *negotiation) cacheDowngrade(s *session) {
	health := n.set.health
	endpoint := n.endpointOf(n.host)
	level := n.level
	if s.TLS() != nil && n.recentLevel == failover.Plaintext {
		health.markDowngraded(endpoint, failover.Best)
	}
	if (level == failover.Legacy && n.timedOut) || (level == failover.Plaintext && n.handshakeFailed) {
		s.onDelivery = func() { health.markDowngraded(endpoint, level) }
	}
}

// allowLegacyTLS changes cfg to work with old servers: RSA key exchange, obsolete ciphers and a small
// ClientHello of TLS 1.2 or earlier. The operator's settings take precedence. Mandatory TLS still requires
// version 1.2.
func (n *negotiation) allowLegacyTLS(cfg *tls.Config) {
	cfg.MaxVersion = tls.VersionTLS12
	if !n.rule.RequiresTLS() {
		cfg.MinVersion = cmp.Or(n.baseTLS.MinVersion, tls.VersionTLS10)
	}
	cfg.CurvePreferences = classicalCurves()
	if cfg.CipherSuites != nil {
		return
	}
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		cfg.CipherSuites = append(cfg.CipherSuites, suite.ID)
	}
}

// errNegativeSerial rejects certificates that the process parses only for the sake of unverified sessions
// (cmd/quorumta/debug.go).
var errNegativeSerial = errors.New("the certificate has a negative serial number (RFC 5280, section 4.1.2.2)")

// rejectNegativeSerials makes cfg reject peer certificates with a negative serial number.
func rejectNegativeSerials(cfg *tls.Config) {
	nextVerify := cfg.VerifyConnection
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		for _, c := range state.PeerCertificates {
			if c.SerialNumber.Sign() < 0 {
				return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: errNegativeSerial}
			}
		}
		if nextVerify == nil {
			return nil
		}
		return nextVerify(state)
	}
}
