package tlspolicy

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"fmt"

	"quorumta/dns"
)

// Certificate usages (RFC 6698, section 2.1.1; names of RFC 7218).
const (
	usageTA = 2 // DANE-TA: a trust anchor chosen by the domain
	usageEE = 3 // DANE-EE: the server's certificate itself
)

// Selectors (RFC 6698, section 2.1.2).
const (
	selectCertificate = 0
	selectKey         = 1
)

// Matching types (RFC 6698, section 2.1.3).
const (
	matchFull   = 0
	matchSHA256 = 1
	matchSHA512 = 2
)

// formatTLSA returns a record's three parameters and the start of its data, for messages.
func formatTLSA(r dns.TLSA) string {
	return fmt.Sprintf("%d %d %d %x…", r.Usage, r.Selector, r.Matching, r.Data[:min(len(r.Data), 4)])
}

// unusableReason returns why a record cannot be used, or "" if it can. PKIX-TA and PKIX-EE are unusable
// because SMTP has no agreed set of CAs (RFC 7672, section 3.1.3).
func unusableReason(r dns.TLSA) string {
	if r.Usage != usageTA && r.Usage != usageEE {
		return "certificate usage is not valid for SMTP"
	}
	if r.Selector != selectCertificate && r.Selector != selectKey {
		return "unknown selector"
	}
	switch r.Matching {
	case matchSHA256, matchSHA512:
		if len(r.Data) != digestSize(r.Matching) {
			return "wrong digest length"
		}
	case matchFull:
		if err := validateFullData(r); err != nil {
			return "invalid certificate or key data"
		}
	default:
		return "unknown matching type"
	}
	return ""
}

// digestSize returns the digest length in bytes for a matching type.
func digestSize(matching uint8) int {
	if matching == matchSHA512 {
		return sha512.Size
	}
	return sha256.Size
}

// validateFullData checks that the record holds a well-formed certificate or public key.
func validateFullData(r dns.TLSA) error {
	if r.Selector == selectKey {
		_, err := x509.ParsePKIXPublicKey(r.Data)
		return err
	}
	_, err := x509.ParseCertificate(r.Data)
	return err
}

// strongestDigests applies digest agility: for each usage and selector it keeps only the strongest digest type
// (RFC 7671, section 9). Records with full data are always kept.
func strongestDigests(records []dns.TLSA) []dns.TLSA {
	type kind struct{ usage, selector uint8 }
	strongest := map[kind]uint8{}
	for _, r := range records {
		k := kind{r.Usage, r.Selector}
		strongest[k] = max(strongest[k], r.Matching) // SHA-512 has the higher number
	}
	var out []dns.TLSA
	for _, r := range records {
		if r.Matching == matchFull || r.Matching == strongest[kind{r.Usage, r.Selector}] {
			out = append(out, r)
		}
	}
	return out
}

// matchesTLSA reports whether the record matches the certificate.
func matchesTLSA(r dns.TLSA, c *x509.Certificate) bool {
	data := c.Raw
	if r.Selector == selectKey {
		data = c.RawSubjectPublicKeyInfo
	}
	switch r.Matching {
	case matchSHA256:
		sum := sha256.Sum256(data)
		data = sum[:]
	case matchSHA512:
		sum := sha512.Sum512(data)
		data = sum[:]
	}
	return bytes.Equal(r.Data, data)
}
