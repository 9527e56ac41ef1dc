package dane

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/dns"
)

// Kind is the level of protection that DANE requires for a host.
type Kind uint8

// Policy kinds.
const (
	// None means that the host has no secure TLSA records, so DANE does not apply.
	None Kind = 0
	// Encrypt means that there are secure records but none is usable. TLS is required without authentication
	// (RFC 7672, section 2.2).
	Encrypt Kind = 1
	// Authenticate requires TLS with certificates that match a record.
	Authenticate Kind = 2
)

// Policy holds the DANE requirements for connections to a host.
type Policy struct {
	Kind Kind
	// Base is the TLSA base domain, which is sent as the SNI name (RFC 7672, section 8.1).
	Base string
	// Names are the acceptable certificate names for DANE-TA. Base is the first.
	Names []string
	// Records are the usable records that remain after digest agility.
	Records []dns.TLSA
	// Reason is a human-readable description of the records found.
	Reason string
}

// New returns the Policy for the secure records at a TLSA base domain. names are additional acceptable
// certificate names.
func New(base string, port uint16, records []dns.TLSA, names ...string) Policy {
	p := Policy{Kind: Authenticate, Base: base, Names: []string{base}}
	for _, name := range names {
		if name != "" && !slices.Contains(p.Names, name) {
			p.Names = append(p.Names, name)
		}
	}
	var texts []string
	for _, record := range records {
		text := formatRecord(record)
		if reason := unusableReason(record); reason != "" {
			text += " (unusable: " + reason + ")"
		} else {
			p.Records = append(p.Records, record)
		}
		texts = append(texts, text)
	}
	p.Records = strongestDigests(p.Records)
	if len(p.Records) == 0 {
		p.Kind = Encrypt
	}
	p.Reason = fmt.Sprintf("secure TLSA records at _%d._tcp.%s: %s", port, base, strings.Join(texts, ", "))
	return p
}

// Config returns a copy of base that enforces the policy, which must not be of kind None. If the certificates
// do not match, the handshake error wraps an *Error.
func (p Policy) Config(base *tls.Config, now func() time.Time) *tls.Config {
	cfg := base.Clone()
	if cfg == nil {
		cfg = &tls.Config{}
	}
	cfg.ServerName = p.Base
	cfg.InsecureSkipVerify = true // VerifyConnection verifies instead, including resumed sessions
	cfg.VerifyPeerCertificate = nil
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		if p.Kind != Authenticate {
			return nil
		}
		_, err := p.Verify(state.PeerCertificates, now())
		return err
	}
	return cfg
}

// Error is a DANE failure that prevents delivery to a host for now.
type Error struct {
	// Result is the result type of a TLS report (RFC 8460, section 4.3).
	Result string
	Text   string
	Err    error // may be nil
}

// The TLSRPT result types that this package reports (RFC 8460, section 4.3).
const (
	ResultDNSSEC  = "dnssec-invalid"
	ResultTLSA    = "tlsa-invalid"
	ResultName    = "certificate-host-mismatch"
	ResultExpired = "certificate-expired"
	ResultTrust   = "certificate-not-trusted"
)

// Error implements error.
func (e *Error) Error() string {
	if e.Err != nil {
		return "DANE: " + e.Text + ": " + e.Err.Error()
	}
	return "DANE: " + e.Text
}

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }
