package table

import (
	"bytes"
	"net/netip"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"quorumta/mail"
)

// nullKey is the key of the null reverse-path, as in access(5).
const nullKey = "<>"

// normalizeKey appends the canonical form of key to dst: lowercase, without quotes around the local-part, and with
// the domain in ASCII without trailing dots. "*.example.com" becomes ".example.com", "*@example.com" becomes
// "@example.com", and "." becomes "*", as in a mailertable.
func normalizeKey(dst, key []byte) []byte {
	key = bytes.TrimSpace(key)
	if n := len(key); n > 2 && key[0] == '<' && key[n-1] == '>' {
		key = key[1 : n-1]
	}
	switch {
	case len(key) == 0:
		return append(dst, nullKey...)
	case len(key) == 1 && key[0] == '.':
		return append(dst, '*')
	case len(key) > 1 && key[0] == '*' && (key[1] == '.' || key[1] == '@'):
		key = key[1:]
	case key[0] == '"':
		key = unquoteLocalPart(key)
	}
	begin := len(dst)
	colons := 0
	for _, c := range key {
		switch {
		case c >= utf8.RuneSelf:
			return normalizeUnicodeKey(dst[:begin], key)
		case c >= 'A' && c <= 'Z':
			c += 'a' - 'A'
		case c == ':':
			colons++
		}
		dst = append(dst, c)
	}
	if colons >= 2 {
		if a, ok := parseIPv6(dst[begin:]); ok {
			return a.AppendTo(dst[:begin])
		}
	}
	for len(dst) > begin+1 && dst[len(dst)-1] == '.' {
		dst = dst[:len(dst)-1]
	}
	return dst
}

// normalizeUnicodeKey is normalizeKey for keys with non-ASCII characters.
func normalizeUnicodeKey(dst, key []byte) []byte {
	at := bytes.LastIndexByte(key, '@')
	local := key[:at+1]
	domain := key[at+1:]
	dst = append(dst, strings.ToLower(norm.NFC.String(string(local)))...)
	name, below := bytes.CutPrefix(domain, []byte("."))
	if below {
		dst = append(dst, '.')
	}
	return append(dst, mail.Fold(string(name))...)
}

// unquoteLocalPart removes the quotes around an address's local-part. Other keys are unchanged.
func unquoteLocalPart(key []byte) []byte {
	inside, rest, ok := cutQuoted(key)
	if !ok || (len(rest) > 0 && rest[0] != '@') {
		return key
	}
	return append(inside, rest...)
}

// cutQuoted splits text into its leading quoted string, unescaped, and the rest.
func cutQuoted(text []byte) (inside, rest []byte, ok bool) {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '"':
			return inside, text[i+1:], true
		case '\\':
			i++
			if i < len(text) {
				inside = append(inside, text[i])
			}
		default:
			inside = append(inside, text[i])
		}
	}
	return nil, nil, false
}

// parseIPv6 parses a lowercase IP address, with an optional "ipv6:" prefix as in Sendmail's tables.
func parseIPv6(text []byte) (netip.Addr, bool) {
	text = bytes.TrimPrefix(text, []byte("ipv6:"))
	for _, c := range text {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') && c != ':' && c != '.' {
			return netip.Addr{}, false
		}
	}
	a, err := netip.ParseAddr(string(text))
	return a.Unmap(), err == nil
}
