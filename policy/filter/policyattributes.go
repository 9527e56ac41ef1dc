package filter

import (
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	"quorumta/policy"
)

// PolicyAttribute is a name and value in a policy request.
type PolicyAttribute struct{ Name, Value string }

// encodePolicyRequest serializes attributes. Control characters and invalid UTF-8 become "?", so that untrusted
// input cannot inject an attribute.
func encodePolicyRequest(attributes []PolicyAttribute) string {
	var b strings.Builder
	for _, a := range attributes {
		b.WriteString(a.Name)
		b.WriteByte('=')
		b.WriteString(strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return '?'
			}
			return r
		}, strings.ToValidUTF8(a.Value, "?")))
		b.WriteByte('\n')
	}
	b.WriteByte('\n')
	return b.String()
}

// PolicyAttributes returns the attributes that Postfix 3.10 sends. Unknown values are "", and a missing client name
// is "unknown".
func PolicyAttributes(f *policy.Input) []PolicyAttribute {
	c := policy.Connection{}
	if f.Connection != nil {
		c = f.Connection()
	}
	state := "CONNECT"
	recipients := 0
	switch {
	case f.Content != nil:
		state = "END-OF-MESSAGE"
		recipients = f.Recipients
	case !f.Rcpt.IsNull():
		state = "RCPT"
	}
	protocol := "ESMTP"
	if c.UsedHELO {
		protocol = "SMTP"
	}
	name := verifiedClientName(f)
	return []PolicyAttribute{
		{"request", "smtpd_access_policy"},
		{"protocol_state", state},
		{"protocol_name", protocol},
		{"client_address", formatIP(netip.AddrPortFrom(f.ClientIP, 0))},
		{"client_name", name},
		{"client_port", formatPort(c.Port)},
		{"reverse_client_name", name},
		{"server_address", formatIP(c.Server)},
		{"server_port", formatPort(c.Server.Port())},
		{"helo_name", f.Helo},
		{"sender", f.Sender.String()},
		{"recipient", f.Rcpt.String()},
		{"recipient_count", strconv.Itoa(recipients)},
		{"queue_id", ""},
		{"instance", f.Queries.ID()},
		{"size", strconv.FormatInt(f.Size, 10)},
		{"etrn_domain", ""},
		{"stress", ""},
		{"sasl_method", c.Mechanism},
		{"sasl_username", f.Login},
		{"sasl_sender", c.AuthParameter},
		{"ccert_subject", f.Certificate},
		{"ccert_issuer", c.Issuer},
		{"ccert_fingerprint", c.Fingerprint},
		{"ccert_pubkey_fingerprint", c.Key},
		{"encryption_protocol", c.TLS},
		{"encryption_cipher", c.Cipher},
		{"encryption_keysize", cipherKeyBits(c.Cipher)},
		{"policy_context", ""},
		{"compatibility_level", "3.6"},
		{"mail_version", "3.10.0"},
	}
}

// verifiedClientName returns the client's forward-confirmed reverse DNS name, or "unknown".
func verifiedClientName(f *policy.Input) string {
	name := f.ClientName
	if name == "" && f.LookupClientName != nil {
		name, _ = f.LookupClientName()
	}
	if name == "" {
		return "unknown"
	}
	return name
}

// formatIP returns the IP address of a, or "" if it is invalid.
func formatIP(a netip.AddrPort) string {
	if !a.IsValid() {
		return ""
	}
	return a.Addr().Unmap().String()
}

// formatPort returns n in decimal, or "" for 0.
func formatPort(n uint16) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(int(n))
}

// cipherKeyBits returns the key size in bits of the named cipher suite.
func cipherKeyBits(cipher string) string {
	switch {
	case cipher == "":
		return "0"
	case strings.Contains(cipher, "AES_128"):
		return "128"
	}
	return "256"
}
