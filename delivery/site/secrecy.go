package site

import (
	"cmp"
	"crypto/tls"
	"errors"
)

// tlsLevel is the strength of a session's encryption. Lower values are stronger.
type tlsLevel uint8

const (
	// modernTLS uses Go's secure defaults.
	modernTLS tlsLevel = iota
	// legacyTLS allows old versions and ciphers. It stops passive eavesdroppers when the alternative is
	// plaintext (RFC 7435, section 3).
	legacyTLS
	plaintext
)

// weakestLevel returns the weakest level that the policy permits. Authenticated sessions always require
// modernTLS.
func (t *negotiation) weakestLevel() tlsLevel {
	switch {
	case t.rule.Authentic() || !t.rule.Wanted():
		return modernTLS
	case t.rule.Needed() || t.host.Port == smtps || t.usesImplicitTLS():
		return legacyTLS
	}
	return plaintext
}

// downgrade lowers the TLS level after a TLS failure, and returns false if the policy permits no lower level.
// If the server rejected STARTTLS, the next level is plaintext.
func (t *negotiation) downgrade(f *Failure) bool {
	next := t.level + 1
	if f.Reply.Code != 0 {
		next = plaintext
	}
	if next > t.weakestLevel() {
		return false
	}
	t.level = next
	t.set.health.markDowngraded(t.endpointOf(t.host), next)
	return true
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
