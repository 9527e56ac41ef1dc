package sendapi

import (
	"html"
	"strings"
)

// escaping says how a template value is escaped, which depends on where its placeholder is.
type escaping uint8

const (
	verbatim escaping = iota
	inHTML
	// atURLStart is up to a URL's host, where the value may be the whole URL. Only characters that no URL can
	// contain are escaped.
	atURLStart
	// inURLPath also escapes "#", and inURLParameter all characters that would end or change a parameter.
	inURLPath
	inURLParameter
)

// linkEscaping returns the escaping that applies after literal text in a header field with URLs in angle
// brackets, given the one that applied before the text.
func linkEscaping(e escaping, text string) escaping {
	for i := range len(text) {
		switch c := text[i]; {
		case c == '<':
			e = atURLStart
		case c == '>' || e == verbatim:
			e = verbatim
		case c == '=' && e == inURLPath:
			e = inURLParameter
		// The host ends at the first slash that is not part of "://". "?" and "&" start a parameter's name.
		case c == '&' || c == '?' || (c == '/' && e == atURLStart && !strings.HasSuffix(text[:i], ":") && !strings.HasSuffix(text[:i], ":/")):
			e = inURLPath
		}
	}
	return e
}

// length returns the length of the escaped value without building it.
func (e escaping) length(value string) int {
	n := len(value)
	switch e {
	case verbatim:
		return n
	case inHTML: // as html.EscapeString does
		// "&lt;" and "&gt;" add 3 bytes each; "&amp;", "&#39;" and "&#34;" add 4.
		n += 3*(strings.Count(value, "<")+strings.Count(value, ">")) +
			4*(strings.Count(value, "&")+strings.Count(value, "'")+strings.Count(value, `"`))
	default:
		for i := range len(value) {
			if e.encodesFirstByte(value[i:]) {
				n += 2
			}
		}
	}
	return n
}

// write appends the escaped value to b.
func (e escaping) write(b *strings.Builder, value string) {
	const hex = "0123456789ABCDEF"
	switch e {
	case verbatim:
		b.WriteString(value)
	case inHTML:
		b.WriteString(html.EscapeString(value))
	default:
		for i := range len(value) {
			if c := value[i]; e.encodesFirstByte(value[i:]) {
				b.Write([]byte{'%', hex[c>>4], hex[c&15]})
			} else {
				b.WriteByte(c)
			}
		}
	}
}

// encodesFirstByte reports whether the first byte of s must be percent-encoded in a URL (RFC 3986, section 2).
// Existing escapes are preserved, because applications may encode values themselves. So are control characters,
// which invalidate the header field.
func (e escaping) encodesFirstByte(s string) bool {
	switch c := s[0]; c {
	case '%':
		return len(s) < 3 || strings.Trim(s[1:3], "0123456789abcdefABCDEF") != ""
	case ' ', '"', '<', '>', '\\', '^', '`', '{', '|', '}':
		return true
	case '#', '[', ']':
		return e != atURLStart
	case '&', '+', ';':
		return e == inURLParameter
	default:
		return c > 0x7f
	}
}
