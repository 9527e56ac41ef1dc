package mail

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"quorumta/internal/textutil"
)

const upperHex = "0123456789ABCDEF"

// EncodeXText encodes s for ENVID and ORCPT (RFC 3461, section 4).
func EncodeXText(s string) string {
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

// EncodeORCPT encodes an original recipient, "type;address", for ORCPT. It uses xtext (RFC 3461, section
// 4.2), or for a non-ASCII address the 7-bit form of RFC 6533, section 3, which every server accepts. It
// returns "" if there is no original recipient.
func EncodeORCPT(original string) string {
	kind, address, ok := strings.Cut(original, ";")
	switch {
	case !ok:
		return ""
	case textutil.IsASCII(address) && !strings.EqualFold(kind, "utf-8"):
		return kind + ";" + EncodeXText(address)
	}
	return "utf-8;" + EncodeUTF8XText(address)
}

// EncodeUTF8XText encodes an address of type utf-8. Printable ASCII other than +, = and backslash is unchanged, and
// everything else becomes \x{HEX} (RFC 6533, section 3).
func EncodeUTF8XText(s string) string {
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
