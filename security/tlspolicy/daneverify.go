package tlspolicy

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/dns"
)

// TLSAMatch identifies the TLSA record that authenticated a server.
type TLSAMatch struct {
	Record dns.TLSA
	// Depth is the position of the matching certificate in the chain: 0 for the server's own, or -1 for a
	// trust anchor that appears only in the record.
	Depth int
}

// String describes the match for logs.
func (m TLSAMatch) String() string {
	if m.Depth < 0 {
		return "TLSA " + formatTLSA(m.Record) + " is the trust anchor of the chain"
	}
	return fmt.Sprintf("TLSA %s matches at depth %d", formatTLSA(m.Record), m.Depth)
}

// Verify checks a server's certificate chain, leaf first, against the TLSA records. DANE-EE records are tried
// first, because they need no further checks.
func (p DANEPolicy) Verify(chain []*x509.Certificate, now time.Time) (TLSAMatch, error) {
	if len(chain) == 0 {
		return TLSAMatch{}, &daneError{Result: resultTLSAInvalid, Text: "the server presented no certificate"}
	}
	// RFC 7672, section 3.1.1: with DANE-EE, the certificate's names and validity period are ignored.
	for _, r := range p.Records {
		if r.Usage == usageEE && matchesTLSA(r, chain[0]) {
			return TLSAMatch{r, 0}, nil
		}
	}
	var last *daneError
	for _, r := range p.Records {
		if r.Usage != usageTA {
			continue
		}
		m, err := p.verifyTrustAnchor(r, chain, now)
		if err == nil {
			return m, nil
		}
		if last == nil || err.Result != resultTLSAInvalid {
			last = err
		}
	}
	if last == nil {
		last = &daneError{Result: resultTLSAInvalid, Text: "no TLSA record of " + p.Base + " matches the server's certificate"}
	}
	return TLSAMatch{}, last
}

// verifyTrustAnchor checks a chain against a DANE-TA record (RFC 7672, section 3.1.2). The chain must lead to
// the anchor and be within its validity period, and the leaf must be valid for one of p.Names.
func (p DANEPolicy) verifyTrustAnchor(r dns.TLSA, chain []*x509.Certificate, now time.Time) (TLSAMatch, *daneError) {
	m, anchors, key := findAnchors(r, chain)
	switch {
	case len(anchors) > 0:
		if err := verifyChain(chain, anchors, now); err != nil {
			return TLSAMatch{}, err
		}
	case key != nil:
		if err := verifyChainToKey(chain, key, now); err != nil {
			return TLSAMatch{}, err
		}
	default:
		return TLSAMatch{}, &daneError{Result: resultTLSAInvalid, Text: "no TLSA record of " + p.Base + " matches the server's certificates"}
	}
	for _, name := range p.Names {
		if matchesName(chain[0], name) {
			return m, nil
		}
	}
	return TLSAMatch{}, &daneError{
		Result: resultHostMismatch,
		Text:   "the certificate chains to the TLSA trust anchor but is not valid for " + strings.Join(p.Names, " or "),
	}
}

// findAnchors returns the trust anchors for a DANE-TA record: matching issuer certificates in the chain, or
// else the full certificate or bare key in the record itself (RFC 7671, section 5.2.2).
func findAnchors(r dns.TLSA, chain []*x509.Certificate) (m TLSAMatch, anchors []*x509.Certificate, key any) {
	m = TLSAMatch{r, -1}
	for i, c := range chain[1:] {
		if matchesTLSA(r, c) {
			if m.Depth < 0 {
				m.Depth = i + 1
			}
			anchors = append(anchors, c) // several may have the same key
		}
	}
	if len(anchors) > 0 || r.Matching != matchFull {
		return m, anchors, nil
	}
	if r.Selector == selectKey {
		key, _ = x509.ParsePKIXPublicKey(r.Data)
		return m, nil, key
	}
	c, err := x509.ParseCertificate(r.Data)
	if err != nil {
		return m, nil, nil
	}
	return m, []*x509.Certificate{c}, nil
}

// verifyChain checks that the chain leads to one of the anchors.
func verifyChain(chain, anchors []*x509.Certificate, now time.Time) *daneError {
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, c := range anchors {
		o.Roots.AddCert(c)
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	var invalid x509.CertificateInvalidError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return &daneError{Result: resultExpired, Text: "a certificate in the server's chain is expired or not yet valid", Err: err}
	}
	return &daneError{Result: resultNotTrusted, Text: "the certificate chain does not lead to the TLSA trust anchor", Err: err}
}

// verifyChainToKey checks that the chain leads to a certificate signed by key, which may be the leaf.
func verifyChainToKey(chain []*x509.Certificate, key any, now time.Time) *daneError {
	issuer := &x509.Certificate{PublicKey: key}
	var signed []*x509.Certificate
	for _, c := range chain {
		// CheckSignature accepts SHA-1, although chain verification does not.
		if c.SignatureAlgorithm == x509.SHA1WithRSA || c.SignatureAlgorithm == x509.ECDSAWithSHA1 {
			continue
		}
		if issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil {
			signed = append(signed, c)
		}
	}
	if len(signed) == 0 {
		return &daneError{Result: resultTLSAInvalid, Text: "none of the server's certificates is signed by the key in the TLSA record"}
	}
	return verifyChain(chain, signed, now)
}

// matchesName reports whether the certificate is valid for name. The common name is used only if it has no DNS
// names (RFC 7672, section 3.2.3).
func matchesName(c *x509.Certificate, name string) bool {
	if len(c.DNSNames) == 0 && c.Subject.CommonName != "" {
		c = &x509.Certificate{DNSNames: []string{c.Subject.CommonName}}
	}
	return c.VerifyHostname(name) == nil
}
