package encoded

import (
	"encoding/base64"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
)

// Text converts text from charset to UTF-8, replacing invalid bytes with "?". Text in an unknown charset is
// not converted, since most charsets extend ASCII.
func Text(charset, text string) string {
	charset, _, _ = strings.Cut(strings.ToLower(strings.TrimSpace(charset)), "*") // a language may follow
	switch {
	case charset == "utf-7" || charset == "unicode-1-1-utf-7":
		text = fromUTF7(text)
	case strings.HasPrefix(charset, "utf-16") || strings.HasPrefix(charset, "utf-32"):
		// Mail clients disagree about the byte order.
		text = strings.ReplaceAll(text, "\x00", "")
	default:
		if set := lookupCharset(charset); set != nil {
			if plain, err := set.NewDecoder().String(text); err == nil {
				text = plain
			}
		}
	}
	return strings.ToValidUTF8(text, "?")
}

// Unlabelled converts text without a declared charset to UTF-8. Like most mail clients, it treats invalid
// UTF-8 bytes as Windows-1252.
func Unlabelled(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 {
			r = charmap.Windows1252.DecodeByte(text[0])
		}
		b.WriteRune(r)
		text = text[size:]
	}
	return b.String()
}

// lookupCharset returns the named encoding, or nil. It includes some that browsers refuse but mail clients
// support.
func lookupCharset(charset string) encoding.Encoding {
	if set, err := htmlindex.Get(charset); err == nil && set != encoding.Replacement {
		return set
	}
	set, err := ianaindex.MIME.Encoding(charset)
	if err != nil || set == encoding.Replacement {
		return nil
	}
	return set
}

// fromUTF7 decodes UTF-7 (RFC 2152): "a+AC4-b" is "a.b".
func fromUTF7(text string) string {
	var b strings.Builder
	for {
		plain, rest, shifted := strings.Cut(text, "+")
		b.WriteString(plain)
		if !shifted {
			return b.String()
		}
		n := 0
		for n < len(rest) && isBase64(rest[n]) {
			n++
		}
		if n == 0 {
			b.WriteByte('+')
		}
		octets, _ := base64.RawStdEncoding.DecodeString(rest[:n])
		units := make([]uint16, 0, len(octets)/2)
		for i := 1; i < len(octets); i += 2 {
			units = append(units, uint16(octets[i-1])<<8|uint16(octets[i]))
		}
		b.WriteString(string(utf16.Decode(units)))
		text = strings.TrimPrefix(rest[n:], "-")
	}
}

// isBase64 reports whether c is in the base64 alphabet, excluding padding.
func isBase64(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '+' || c == '/'
}
