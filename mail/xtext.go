package mail

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ErrBadXText is returned for invalid xtext, and for xtext that decodes to control characters.
var ErrBadXText = errors.New("invalid xtext: expected printable ASCII, with other bytes encoded as +XX")

const upperHex = "0123456789ABCDEF"

// XText encodes s for ENVID and ORCPT (RFC 3461, section 4).
func XText(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; isXChar(c) {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'+', upperHex[c>>4], upperHex[c&15]})
		}
	}
	return b.String()
}

// OriginalText encodes an original recipient, "type;address", for ORCPT. It uses xtext (RFC 3461, section
// 4.2), or for a non-ASCII address the 7-bit form of RFC 6533, section 3, which every server accepts. It
// returns "" if there is no original recipient.
func OriginalText(original string) string {
	kind, address, ok := strings.Cut(original, ";")
	switch {
	case !ok:
		return ""
	case isASCII(address) && !strings.EqualFold(kind, "utf-8"):
		return kind + ";" + XText(address)
	}
	return "utf-8;" + UTF8XText(address)
}

// UTF8XText encodes an address of type utf-8. Printable ASCII other than +, = and backslash is unchanged, and
// everything else becomes \x{HEX} (RFC 6533, section 3).
func UTF8XText(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r < utf8.RuneSelf && isXChar(byte(r)) && r != '\\' {
			b.WriteRune(r)
			continue
		}
		fmt.Fprintf(&b, `\x{%02X}`, r)
	}
	return b.String()
}

// ParseXText decodes xtext. It rejects control characters and invalid UTF-8, because the result goes into DSN
// header fields.
func ParseXText(s string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case isXChar(c):
			b.WriteByte(c)
			continue
		case c != '+' || i+2 >= len(s):
			return "", ErrBadXText
		}
		hi, lo := hexValue(s[i+1]), hexValue(s[i+2])
		if hi < 0 || lo < 0 {
			return "", ErrBadXText
		}
		b.WriteByte(byte(hi<<4 | lo))
		i += 2
	}
	text := b.String()
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return "", ErrBadXText
	}
	return text, nil
}

// isXChar reports whether c needs no escaping in xtext.
func isXChar(c byte) bool { return c >= '!' && c <= '~' && c != '+' && c != '=' }

// hexValue returns the value of a hex digit, or -1. It accepts lowercase, which RFC 3461 forbids but senders
// use.
func hexValue(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	}
	return -1
}
