package site

import (
	"cmp"
	"crypto/tls"
	"errors"

	"quorumta/delivery/internal/failover"
	"quorumta/queue/event"
)

// weakestLevel returns the weakest level that the policy permits. Authenticated sessions are never downgraded.
func (t *negotiation) weakestLevel() failover.Level {
	switch {
	case t.rule.Authentic() || !t.rule.Wanted():
		return failover.Best
	case t.rule.Needed() || t.host.Port == smtps || t.usesImplicitTLS():
		return failover.Legacy
	}
	return failover.Plaintext
}

// recordFailure adds a failed session to the history. again is set if it was not the first with this address.
func (t *negotiation) recordFailure(f *Failure, again bool) {
	try := failover.Try{
		Address: addressOf(t.host), Level: t.level, Class: t.Classify(f.Kind, f.Reply),
		Setup: failover.Setup{Weakest: t.weakestLevel(), SameTurn: again, Unfit: f.Final},
	}
	switch {
	case f.Kind != event.ErrorTLS:
		try.Fault = failover.NoSession
	case f.Reply.Code == 421:
		try.Fault = failover.TLSClosed
	case f.Reply.Code != 0:
		try.Fault = failover.TLSRefused
	default:
		try.Fault, try.BrokenTLS = failover.HandshakeFailed, t.known == failover.Plaintext || t.isDownForTLS()
		if t.handshakeFailed = true; t.known == failover.Legacy {
			t.set.health.markDowngraded(t.endpointOf(t.host), failover.Best)
		}
	}
	t.history.Tries = append(t.history.Tries, try)
}

// isDownForTLS reports whether the whole destination has been unusable for PlaintextAfter, most recently because
// of TLS. Its few probes may then all go to new messages, which would keep the old ones waiting.
func (s *Site) isDownForTLS() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures > 0 && s.last.Kind == event.ErrorTLS && s.set.o.Now().Sub(s.since) >= s.set.o.PlaintextAfter
}

// recallDowngrade sets the first level to try. That is never plaintext, so TLS is used as soon as it recovers.
func (t *negotiation) recallDowngrade() {
	if t.known = t.set.health.levelFor(t.endpointOf(t.host)); t.known == failover.Legacy {
		t.level = min(t.known, t.weakestLevel())
	}
}

// rememberDowngrade saves later sessions a wait, once this one has delivered a message: the timeout of a host
// that ignores modern handshakes, or PlaintextAfter. A working handshake ends the latter.
func (t *negotiation) rememberDowngrade(s *session) {
	health, at, level := t.set.health, t.endpointOf(t.host), t.level
	if s.TLS() != nil && t.known == failover.Plaintext {
		health.markDowngraded(at, failover.Best)
	}
	if level == failover.Legacy && t.timedOut || level == failover.Plaintext && t.handshakeFailed {
		s.onDelivery = func() { health.markDowngraded(at, level) }
	}
}

// allowLegacyTLS changes cfg to work with old servers: RSA key exchange, obsolete ciphers and a small
// ClientHello of TLS 1.2 or earlier. The operator's settings take precedence. Mandatory TLS still requires
// version 1.2.
func (t *negotiation) allowLegacyTLS(cfg *tls.Config) {
	if cfg.MaxVersion = tls.VersionTLS12; !t.rule.Needed() {
		cfg.MinVersion = cmp.Or(t.baseTLS.MinVersion, tls.VersionTLS10)
	}
	cfg.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	if cfg.CipherSuites != nil {
		return
	}
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		cfg.CipherSuites = append(cfg.CipherSuites, suite.ID)
	}
}

// errSerial rejects certificates that the process parses only for the sake of unverified sessions
// (cmd/quorumta/debug.go).
var errSerial = errors.New("the certificate has a negative serial number (RFC 5280, section 4.1.2.2)")

// rejectNegativeSerials makes cfg reject peer certificates with a negative serial number.
func rejectNegativeSerials(cfg *tls.Config) {
	more := cfg.VerifyConnection
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		for _, c := range state.PeerCertificates {
			if c.SerialNumber.Sign() < 0 {
				return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: errSerial}
			}
		}
		if more == nil {
			return nil
		}
		return more(state)
	}
}
