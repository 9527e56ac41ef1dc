package tlspolicy

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/dns"
)

// DANEKind is the level of protection that DANE requires for a host.
type DANEKind uint8

// Policy kinds.
const (
	// DANENone means that the host has no secure TLSA records, so DANE does not apply.
	DANENone DANEKind = 0
	// DANEEncrypt means that there are secure records but none is usable. TLS is required without authentication
	// (RFC 7672, section 2.2).
	DANEEncrypt DANEKind = 1
	// DANEAuthenticate requires TLS with certificates that match a record.
	DANEAuthenticate DANEKind = 2
)

// DANEPolicy holds the DANE requirements for connections to a host.
type DANEPolicy struct {
	Kind DANEKind
	// Base is the TLSA base domain, which is sent as the SNI name (RFC 7672, section 8.1).
	Base string
	// Names are the acceptable certificate names for DANE-TA. Base is the first.
	Names []string
	// Records are the usable records that remain after digest agility.
	Records []dns.TLSA
	// Reason is a human-readable description of the records found.
	Reason string
}

// NewDANEPolicy returns the DANEPolicy for the secure records at a TLSA base domain. names are additional acceptable
// certificate names.
func NewDANEPolicy(base string, port uint16, records []dns.TLSA, names ...string) DANEPolicy {
	p := DANEPolicy{Kind: DANEAuthenticate, Base: base, Names: []string{base}}
	for _, name := range names {
		if name != "" && !slices.Contains(p.Names, name) {
			p.Names = append(p.Names, name)
		}
	}
	var texts []string
	for _, record := range records {
		text := formatTLSA(record)
		if reason := unusableReason(record); reason != "" {
			text += " (unusable: " + reason + ")"
		} else {
			p.Records = append(p.Records, record)
		}
		texts = append(texts, text)
	}
	p.Records = strongestDigests(p.Records)
	if len(p.Records) == 0 {
		p.Kind = DANEEncrypt
	}
	p.Reason = fmt.Sprintf("secure TLSA records at _%d._tcp.%s: %s", port, base, strings.Join(texts, ", "))
	return p
}

// Config returns a copy of base that enforces the policy, which must not be of kind DANENone. If the certificates
// do not match, the handshake error wraps an *Error.
func (p DANEPolicy) Config(base *tls.Config, now func() time.Time) *tls.Config {
	cfg := base.Clone()
	if cfg == nil {
		cfg = &tls.Config{}
	}
	cfg.ServerName = p.Base
	cfg.InsecureSkipVerify = true // VerifyConnection verifies instead, including resumed sessions
	cfg.VerifyPeerCertificate = nil
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		if p.Kind != DANEAuthenticate {
			return nil
		}
		_, err := p.Verify(state.PeerCertificates, now())
		return err
	}
	return cfg
}

// daneError is a DANE failure that prevents delivery to a host for now.
type daneError struct {
	// Result is the result type of a TLS report (RFC 8460, section 4.3).
	Result string
	Text   string
	Err    error // may be nil
}

// The TLSRPT result types that this package reports (RFC 8460, section 4.3).
const (
	resultDNSSECInvalid = "dnssec-invalid"
	resultTLSAInvalid   = "tlsa-invalid"
	resultHostMismatch  = "certificate-host-mismatch"
	resultExpired       = "certificate-expired"
	resultNotTrusted    = "certificate-not-trusted"
)

// Error implements error.
func (e *daneError) Error() string {
	if e.Err != nil {
		return "DANE: " + e.Text + ": " + e.Err.Error()
	}
	return "DANE: " + e.Text
}

// Unwrap returns the underlying error.
func (e *daneError) Unwrap() error { return e.Err }
