package authresults

import (
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
)

const fieldName = "Authentication-Results"

// Field returns the folded Authentication-Results field (RFC 8601), including the final CRLF. It is always
// ASCII.
func (r *Results) Field() string {
	lines := []string{r.Hostname, r.SPF.resinfo()}
	if len(r.DKIM) == 0 {
		lines = append(lines, "dkim=none")
	}
	for _, s := range r.DKIM {
		lines = append(lines, s.resinfo())
	}
	lines = append(lines, r.DMARC.resinfo())
	if r.ARC.Result != None {
		lines = append(lines, "arc="+r.ARC.Result+reasonSpec(r.ARC.Reason))
	}
	return string(header.NewField(fieldName, strings.Join(lines, ";\r\n")))
}

// resinfo formats the SPF result for Authentication-Results.
func (s *SPF) resinfo() string {
	line := "spf=" + s.Result
	if s.Result == PermError || s.Result == TempError {
		line += reasonSpec(s.Reason)
	}
	if s.Helo {
		return line + property("smtp.helo", s.Domain)
	}
	// Use the full address if it needs no quoting, and otherwise only the domain (section 2.3).
	if local, domain, ok := strings.Cut(s.Sender, "@"); ok && isToken(local) && isToken(domain) {
		return line + " smtp.mailfrom=" + s.Sender
	}
	return line + property("smtp.mailfrom", s.Domain)
}

// resinfo formats the DKIM result for Authentication-Results.
func (s *Signature) resinfo() string {
	reason := s.Reason
	if s.Result == Pass {
		reason = ""
	}
	return "dkim=" + s.Result + reasonSpec(reason) + property("header.d", s.Domain) + property("header.s", s.Selector) +
		property("header.a", s.Algorithm) + property("header.b", s.Start)
}

// resinfo formats the DMARC result for Authentication-Results.
func (d *DMARC) resinfo() string {
	reason := ""
	if d.Result == PermError || d.Result == TempError {
		reason = d.Reason
	}
	return "dmarc=" + d.Result + reasonSpec(reason) + property("policy.dmarc", d.Policy) + property("header.from", d.Domain)
}

// reasonSpec returns " reason=...", or "" if reason is empty.
func reasonSpec(reason string) string { return property("reason", reason) }

// property returns " name=value", or "" if value is empty.
func property(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + name + "=" + formatValue(value)
}

// maxQuotedLen and maxTokenLen limit the values in the field. The sender controls them, and line length is
// limited (RFC 5322, section 2.1.1).
const (
	maxQuotedLen = 150
	maxTokenLen  = 253
)

// formatValue returns s as a token or else as a truncated, ASCII-only quoted string (RFC 2045, section 5.1).
func formatValue(s string) string {
	if isToken(s) && len(s) <= maxTokenLen {
		return s
	}
	var b strings.Builder
	b.WriteByte('"')
	for i := range min(len(s), maxQuotedLen) {
		switch c := s[i]; {
		case c < ' ' || c >= 0x7f:
			b.WriteByte('?')
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			fallthrough
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// isToken reports whether s can be written without quotes.
func isToken(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] >= 0x7f || strings.IndexByte(`()<>@,;:\"/[]?=`, s[i]) >= 0 {
			return false
		}
	}
	return s != ""
}

// IsForged reports whether f is an Authentication-Results field that carries hostname, or no authserv-id at all.
// Such fields must be removed from inbound mail so that they are not mistaken for ours (RFC 8601, section 5).
func IsForged(f header.Field, hostname string) bool {
	return f.Is(fieldName) && claimsHostname(f.Text(), hostname)
}

// claimsHostname reports whether the authserv-id in value is hostname or is missing.
func claimsHostname(value, hostname string) bool {
	id := parseAuthservID(value)
	return id == "" || mail.Fold(id) == mail.Fold(hostname)
}

// Stamp returns h with our Authentication-Results field on top and IsForged fields removed. If the ARC chain
// fails, it also removes ARC-Authentication-Results fields that claim our host name.
func (r *Results) Stamp(h header.Header) header.Header {
	stamped := header.Header{header.Field(r.Field())}
	for _, f := range h {
		if r.ARC.Result == Fail && f.Is("ARC-"+fieldName) {
			_, value, _ := strings.Cut(f.Text(), ";") // skip the instance tag
			if claimsHostname(value, r.Hostname) {
				continue
			}
		}
		if !IsForged(f, r.Hostname) {
			stamped = append(stamped, f)
		}
	}
	return stamped
}

// parseAuthservID returns the authserv-id at the start of value, without comments and quotes. It returns "" if
// there is none, as in "spf=pass".
func parseAuthservID(value string) string {
	depth := 0
	quoted := false
	var id strings.Builder
read:
	for i := 0; i < len(value); i++ {
		c := value[i]
		switch {
		case c == '\\' && i+1 < len(value):
			i++
			if depth == 0 {
				id.WriteByte(value[i])
			}
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
			id.WriteByte(c)
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case depth > 0: // skip comments
		case c == ';':
			break read
		case c == '\t':
			id.WriteByte(' ')
		case c >= ' ' && c != 0x7f:
			id.WriteByte(c)
		}
	}
	name, rest, _ := strings.Cut(strings.TrimLeft(id.String(), " "), " ") // a version may follow
	if strings.Contains(name, "=") || strings.HasPrefix(strings.TrimLeft(rest, " "), "=") {
		return "" // a result, not an authserv-id
	}
	return name
}
