package mail

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits in bytes. Those for domains come from RFC 1035, section 2.3.4. Mailing services and forwarders use
// local-parts longer than the 64 bytes of RFC 5321, section 4.5.3.1.1, and the RFC advises against imposing
// limits where possible.
const (
	maxLocalPartBytes = 1000
	maxDomainBytes    = 255
	maxLabelBytes     = 63
)

// badAddress returns an error that wraps ErrBadAddress with a reason.
func badAddress(reason string) error { return fmt.Errorf("%w: %s", ErrBadAddress, reason) }

// parseMailbox parses [ A-d-l ":" ] local-part "@" ( domain / address-literal ) (RFC 5321, section 4.1.2). The
// obsolete source route A-d-l is ignored, as appendix C allows.
func parseMailbox(s string) (Address, error) {
	if !utf8.ValidString(s) {
		return Address{}, badAddress("it is not valid UTF-8")
	}
	if strings.ContainsFunc(s, unicode.IsControl) {
		return Address{}, badAddress("it contains control characters")
	}
	s, err := stripSourceRoute(s)
	if err != nil {
		return Address{}, err
	}
	local, rest, err := cutLocalPart(s)
	if err != nil {
		return Address{}, err
	}
	domain, ok := strings.CutPrefix(rest, "@")
	if !ok {
		return Address{}, badAddress("the @ and domain are missing")
	}
	if len(local) > maxLocalPartBytes {
		return Address{}, badAddress("the local part is longer than 1000 bytes")
	}
	domain, err = parseDomain(domain)
	if err != nil {
		return Address{}, err
	}
	return Address{Local: local, Domain: domain}, nil
}

// stripSourceRoute validates and strips a source route such as "@one,@two:".
func stripSourceRoute(s string) (string, error) {
	if !strings.HasPrefix(s, "@") {
		return s, nil
	}
	route, mailbox, ok := strings.Cut(s, ":")
	if !ok {
		return "", badAddress("the local part is missing")
	}
	for hop := range strings.SplitSeq(route, ",") {
		domain, ok := strings.CutPrefix(hop, "@")
		if !ok {
			return "", badAddress("its source route is malformed")
		}
		if _, err := parseDomain(domain); err != nil {
			return "", err
		}
	}
	return mailbox, nil
}

// cutLocalPart splits off and unquotes the local-part. It accepts dots anywhere, because such mailboxes exist. RFC
// 5321, section 4.1.2, requires them to be quoted, as they are on output.
func cutLocalPart(s string) (local, rest string, err error) {
	if quoted, ok := strings.CutPrefix(s, `"`); ok {
		return cutQuoted(quoted)
	}
	at := strings.IndexByte(s, '@')
	if at < 0 {
		at = len(s)
	}
	local = s[:at]
	rest = s[at:]
	if local == "" || strings.ContainsFunc(local, func(r rune) bool { return r != '.' && !isAtext(r) }) {
		return "", "", badAddress("the local part is missing or must be quoted")
	}
	return local, rest, nil
}

// cutQuoted unescapes s up to the closing quote, and returns the text after it as rest.
func cutQuoted(s string) (local, rest string, err error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			return b.String(), s[i+1:], nil
		case c == '\\' && i+1 < len(s) && s[i+1] < utf8.RuneSelf:
			i++
			b.WriteByte(s[i])
		case c == '\\':
			return "", "", badAddress("a backslash is not followed by a valid character")
		default:
			b.WriteByte(c)
		}
	}
	return "", "", badAddress("a closing quote is missing")
}

// isDotString reports whether s is atoms joined by dots (RFC 5321, section
// 4.1.2, with the letters of RFC 6531, section 3.3).
func isDotString(s string) bool {
	inAtom := false
	for i := range len(s) {
		switch c := s[i]; {
		case c == '.' && inAtom:
			inAtom = false
		case isAtext(rune(c)): // every byte of a non-ASCII character qualifies
			inAtom = true
		default:
			return false
		}
	}
	return inAtom
}

// isAtext reports whether r may appear in an unquoted atom, including non-ASCII characters.
func isAtext(r rune) bool {
	switch {
	case r >= utf8.RuneSelf:
		return true
	case r >= '0' && r <= '9', r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z':
		return true
	}
	return strings.ContainsRune("!#$%&'*+-/=?^_`{|}~", r)
}

// quoteLocalPart quotes a local-part if necessary (RFC 5321, section 4.1.2).
func quoteLocalPart(s string) string {
	if isDotString(s) {
		return s
	}
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			b.WriteByte('\\')
		}
		b.WriteByte(s[i])
	}
	b.WriteByte('"')
	return b.String()
}

// parseDomain validates a domain or address literal and returns it in lowercase. It accepts underscores, which
// RFC 5321 forbids but real host names contain.
func parseDomain(s string) (string, error) {
	if strings.HasPrefix(s, "[") {
		return parseLiteral(s)
	}
	s = strings.ToLower(s)
	if len(s) > maxDomainBytes {
		return "", badAddress("the domain is longer than 255 bytes")
	}
	for label := range strings.SplitSeq(s, ".") {
		if err := checkLabel(label); err != nil {
			return "", err
		}
	}
	return s, nil
}

// checkLabel validates the length and characters of one domain label.
func checkLabel(label string) error {
	switch {
	case label == "":
		return badAddress("the domain is missing or has an empty label")
	case len(label) > maxLabelBytes:
		return badAddress("a label of the domain is longer than 63 bytes")
	case label[0] == '-' || label[len(label)-1] == '-':
		return badAddress("a label of the domain begins or ends with a hyphen")
	case strings.ContainsFunc(label, func(r rune) bool { return !isLabelRune(r) }):
		return badAddress("the domain contains invalid characters")
	}
	return nil
}

// isLabelRune reports whether r may appear in a lowercase domain label.
func isLabelRune(r rune) bool {
	switch {
	case r >= '0' && r <= '9', r >= 'a' && r <= 'z', r == '-', r == '_':
		return true
	}
	// Accept the letters, marks, digits and joiners of RFC 6531. The resolver validates the rest.
	return r >= utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsMark(r) || unicode.IsDigit(r) || r == '\u200c' || r == '\u200d')
}

// parseLiteral validates and normalizes "[192.0.2.1]" or "[IPv6:2001:db8::1]" (RFC 5321, section 4.1.3). No
// other tag has been registered.
func parseLiteral(s string) (string, error) {
	inside, ok := strings.CutSuffix(s[1:], "]")
	if !ok {
		return "", badAddress("the address literal has no closing bracket")
	}
	const tag = "ipv6:"
	inside = strings.ToLower(inside)
	text, isIPv6 := strings.CutPrefix(inside, tag)
	ip, err := netip.ParseAddr(text)
	if err != nil || ip.Zone() != "" || isIPv6 != ip.Is6() {
		return "", badAddress("the address literal is not a valid IP address")
	}
	if isIPv6 {
		return "[" + tag + ip.String() + "]", nil
	}
	return "[" + ip.String() + "]", nil
}
