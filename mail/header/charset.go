package header

import (
	"cmp"
	"encoding/base64"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// DecodeCharset converts text from charset to UTF-8, replacing invalid bytes with "?". Text in an unknown charset is
// not converted, since most charsets extend ASCII.
func DecodeCharset(charset, text string) string {
	charset = normalizeCharsetLabel(charset)
	if charset == "utf-7" || charset == "unicode-1-1-utf-7" {
		return strings.ToValidUTF8(decodeUTF7(text), "?")
	}
	if (charset == "utf-16" || charset == "utf-32") && isWideLatinWithoutBOM(text) {
		return DecodeCharsetNarrow(charset, text) // senders disagree about the default byte order
	}
	if decoder := lookupCharset(charset); decoder != nil {
		if plain, err := decoder.NewDecoder().String(text); err == nil {
			text = plain
		}
	}
	if isWideCharset(charset) { // each of several encoded words can start with a byte-order mark
		text = strings.ReplaceAll(text, "\uFEFF", "")
	}
	return strings.ToValidUTF8(text, "?")
}

// DecodeCharsetNarrow is like DecodeCharset, but reads UTF-16 and UTF-32 by deleting their NUL bytes. This yields the ASCII characters that
// a mail client may display, whichever byte order it assumes.
func DecodeCharsetNarrow(charset, text string) string {
	if !isWideCharset(normalizeCharsetLabel(charset)) {
		return DecodeCharset(charset, text)
	}
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", ""), "?")
}

// normalizeCharsetLabel returns the name of a charset in lowercase, without the language that may follow it (RFC 2231,
// section 5).
func normalizeCharsetLabel(charset string) string {
	charset, _, _ = strings.Cut(strings.ToLower(strings.TrimSpace(charset)), "*")
	return charset
}

// isWideCharset reports whether a normalized label names UTF-16 or UTF-32.
func isWideCharset(charset string) bool {
	return strings.HasPrefix(charset, "utf-16") || strings.HasPrefix(charset, "utf-32")
}

// isWideLatinWithoutBOM reports whether at least half of the bytes of text are NUL, and it has no byte-order mark.
func isWideLatinWithoutBOM(text string) bool {
	start := strings.TrimPrefix(text, "\x00\x00")
	return 2*strings.Count(text, "\x00") >= len(text) && !strings.HasPrefix(start, "\xfe\xff") && !strings.HasPrefix(start, "\xff\xfe")
}

// DecodeUnlabeled converts text without a declared charset to UTF-8. Like most mail clients, it treats invalid
// UTF-8 bytes as Windows-1252.
func DecodeUnlabeled(text string) string {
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

// wideCharsets holds the encodings that the indexes lack, or whose byte-order mark they ignore.
var wideCharsets = map[string]encoding.Encoding{
	"utf-16":   unicode.UTF16(unicode.BigEndian, unicode.UseBOM), // RFC 2781, section 4.3
	"utf-16be": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	"utf-16le": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	"utf-32":   utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	"utf-32be": utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	"utf-32le": utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
}

// codePageLabel matches the usual spellings of a Windows code page, and captures its number.
var codePageLabel = regexp.MustCompile(`^(?:x-)?(?:cp|ms|windows)[-_]?(\d+)$`)

// codePageNames holds the code pages that the indexes do not list as windows-NUMBER.
var codePageNames = map[string]string{"932": "windows-31j", "950": "big5", "65001": "utf-8"}

// lookupCharset returns the encoding with a normalized label, or nil. It accepts other spellings of the labels in
// the indexes, such as cp932 and euc_kr.
func lookupCharset(charset string) encoding.Encoding {
	if decoder := wideCharsets[charset]; decoder != nil {
		return decoder
	}
	if decoder := lookupCharsetLabel(charset); decoder != nil {
		return decoder
	}
	if m := codePageLabel.FindStringSubmatch(charset); m != nil {
		return lookupCharsetLabel(cmp.Or(codePageNames[m[1]], "windows-"+m[1]))
	}
	return lookupCharsetLabel(strings.ReplaceAll(charset, "_", "-"))
}

// lookupCharsetLabel returns the encoding that the WHATWG or IANA index has for a label, or nil. The latter includes some
// that browsers refuse but mail clients support.
func lookupCharsetLabel(charset string) encoding.Encoding {
	if decoder, err := htmlindex.Get(charset); err == nil && decoder != encoding.Replacement {
		return decoder
	}
	decoder, err := ianaindex.MIME.Encoding(charset)
	if err != nil || decoder == encoding.Replacement {
		return nil
	}
	return decoder
}

// decodeUTF7 decodes UTF-7 (RFC 2152): "a+AC4-b" is "a.b".
func decodeUTF7(text string) string {
	var b strings.Builder
	for {
		plain, rest, shifted := strings.Cut(text, "+")
		b.WriteString(plain)
		if !shifted {
			return b.String()
		}
		n := 0
		for n < len(rest) && isBase64Char(rest[n]) {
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

// isBase64Char reports whether c is in the base64 alphabet, excluding padding.
func isBase64Char(c byte) bool {
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '+' || c == '/'
}
