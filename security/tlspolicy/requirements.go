package tlspolicy

import (
	"slices"
	"strings"
	"time"

	"quorumta/security/mtasts"
)

// Mode is the TLS mode configured for a router.
type Mode string

// TLS modes.
const (
	Off Mode = "off"
	// Try uses TLS if it is offered and plaintext otherwise (RFC 7435). Certificates are not verified.
	Try Mode = "try"
	// Require sends over TLS only; certificates are not verified.
	Require Mode = "require"
	// Verify sends only over TLS, with a valid certificate for the host's name.
	Verify Mode = "verify"
)

// DANEMode is a router's DANE setting.
type DANEMode string

// DANE settings.
const (
	DANEOff DANEMode = "off"
	DANEOn  DANEMode = "on"
	// DANERequire sends only to hosts that have usable TLSA records.
	DANERequire DANEMode = "require"
)

// Sender is the TLS requirement of a message's sender (RFC 8689).
type Sender uint8

// Sender requirements.
const (
	NoRequirement Sender = 0
	// RequireTLS allows only authenticated TLS to servers that support REQUIRETLS (section 4.2.1).
	RequireTLS Sender = 1
	// TLSOptional ignores the recipient domain's TLS policies (section 4.2.2).
	TLSOptional Sender = 2
)

// Requirements holds the TLS requirements for connections to the hosts of a target.
type Requirements struct {
	Mode Mode
	// DANE may be "", which means DANEOff.
	DANE DANEMode
	// STS enables the domain's MTA-STS policy.
	STS bool
	// Domain is the next-hop domain whose MX records name the hosts (RFC 8461, section 2), or "" if there is
	// none.
	Domain string
	// Alias is the owner name of the MX records if Domain is a CNAME.
	Alias string
	// Secure is set if the host names can be trusted, because DNSSEC validated the MX records or the operator
	// configured the names.
	Secure bool
	Sender Sender
}

// Policy is a Requirements combined with the domain's MTA-STS policy. It applies to all hosts of a target.
type Policy struct {
	Requirements
	checker *Checker
	// sts is the domain's MTA-STS policy, or nil if it has none or its mode is "none".
	sts *mtasts.Policy
	// fetchedAt is when the MTA-STS policy was fetched, even if its mode is "none".
	fetchedAt time.Time
	// stsErr is why an announced MTA-STS policy could not be obtained.
	stsErr error
	// unsigned is set if the hosts' addresses do not come from DNS.
	unsigned bool
}

// ModeOnly returns a Policy that applies mode without DANE or MTA-STS.
func ModeOnly(mode Mode) *Policy { return &Policy{Mode: mode} }

// WithUnsignedAddress returns a copy of p for a host whose address does not come from DNS. It skips the TLSA
// lookup, because TLSA records apply only to signed addresses (RFC 7672, section 2.2.2).
func (p *Policy) WithUnsignedAddress() *Policy {
	other := *p
	other.unsigned = true
	return &other
}

// WithVerification returns a copy of p for a host that must present a valid certificate.
func (p *Policy) WithVerification() *Policy {
	other := *p
	other.Mode = Verify
	return &other
}

// enforced reports whether the domain has an MTA-STS policy in enforce mode.
func (p *Policy) enforced() bool { return p.sts != nil && p.sts.Mode == mtasts.Enforce }

// KeySuffix returns a key suffix that separates targets which have the same hosts and Mode but different TLS
// requirements, and so must not share connections. It is "" if only Mode applies.
func (p *Policy) KeySuffix(hosts []string) string {
	var parts []string
	switch p.Sender {
	case RequireTLS:
		parts = append(parts, "requiretls")
	case TLSOptional:
		return " tls-optional"
	}
	switch {
	case p.DANE == DANERequire && !p.Secure:
		parts = append(parts, "dane-impossible")
	case p.DANE == DANERequire:
		parts = append(parts, "dane-require")
	case p.DANE == DANEOn && p.Secure:
		parts = append(parts, "dane")
	}
	if p.enforced() || (p.sts != nil && p.Sender == RequireTLS) {
		parts = append(parts, "sts")
		var disallowed []string
		for _, host := range hosts {
			if !p.sts.Allows(host) && !slices.Contains(disallowed, host) {
				disallowed = append(disallowed, host)
			}
		}
		slices.Sort(disallowed)
		for _, host := range disallowed {
			parts = append(parts, "not:"+host)
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return " " + strings.Join(parts, " ")
}
