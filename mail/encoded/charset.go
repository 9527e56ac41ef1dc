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

// Text is text of a character set as UTF-8. Of a set that nobody knows ASCII is read, as most
// sets begin with it; "?" stands for the rest.
func Text(charset, text string) string {
	charset, _, _ = strings.Cut(strings.ToLower(strings.TrimSpace(charset)), "*") // a language may follow
	switch {
	case charset == "utf-7" || charset == "unicode-1-1-utf-7":
		text = fromUTF7(text)
	case strings.HasPrefix(charset, "utf-16") || strings.HasPrefix(charset, "utf-32"):
		// Programs differ about the order of the octets.
		text = strings.ReplaceAll(text, "\x00", "")
	default:
		if set := known(charset); set != nil {
			if plain, err := set.NewDecoder().String(text); err == nil {
				text = plain
			}
		}
	}
	return strings.ToValidUTF8(text, "?")
}

// Unlabelled is text that names no character set, as UTF-8. Octets that are no UTF-8 are read as
// Windows-1252, as most mail programs do.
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

// known is the character set of a name, nil if there is none. Some that browsers refuse to read
// are read by mail programs.
func known(charset string) encoding.Encoding {
	if set, err := htmlindex.Get(charset); err == nil && set != encoding.Replacement {
		return set
	}
	set, err := ianaindex.MIME.Encoding(charset)
	if err != nil || set == encoding.Replacement {
		return nil
	}
	return set
}

// fromUTF7 reads UTF-7 (RFC 2152): "a+AC4-b" is "a.b".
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

func isBase64(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '+' || c == '/'
}
