package textfile

import (
	"bytes"
	"regexp"
	"unicode"
	"unicode/utf8"

	utf16 "golang.org/x/text/encoding/unicode"
)

// hasUTF16BOM reports whether raw starts with a byte-order mark of UTF-16.
func hasUTF16BOM(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte{0xff, 0xfe}) || bytes.HasPrefix(raw, []byte{0xfe, 0xff})
}

// utf16Order reports whether raw looks like UTF-16, and its byte order. It checks for a byte-order mark, or
// for the alternating zero bytes of Latin text.
func utf16Order(raw []byte) (order utf16.Endianness, ok bool) {
	switch {
	case len(raw) < 2 || len(raw)%2 != 0:
		return order, false
	case hasUTF16BOM(raw) && raw[0] == 0xfe:
		return utf16.BigEndian, true
	case hasUTF16BOM(raw):
		return utf16.LittleEndian, true
	case len(raw) < 4 || bytes.IndexByte(raw, 0) < 0 || startsWithSingleBytes(raw):
		return order, false
	}
	var zeros [2]int
	for i, b := range raw {
		if b == 0 {
			zeros[i%2]++
		}
	}
	if zeros[0] > 0 {
		return utf16.BigEndian, zeros[1] == 0 && zeros[0] > len(raw)/4
	}
	return utf16.LittleEndian, zeros[1] > len(raw)/4
}

// startsWithSingleBytes reports whether raw starts with UTF-8 text or a whole line before its first zero byte. That happens
// if UTF-16 is appended to another encoding, and decoding it all would garble the start.
func startsWithSingleBytes(raw []byte) bool {
	start, _, _ := bytes.Cut(raw, []byte{0})
	if len(start) < 2 {
		return false
	}
	start = start[:len(start)&^1] // an odd byte pairs with the zero
	return bytes.IndexByte(start, '\n') >= 0 || !bytes.ContainsFunc(start, func(r rune) bool { return r == utf8.RuneError || (r < ' ' && r != '\t') })
}

// encodedPart is a stretch of UTF-16, and the text in UTF-8 or a code page that was appended to it, as with echo.
type encodedPart struct{ utf16Bytes, trailingText []byte }

// decodeUTF16 returns the text of raw if that is UTF-16, to which lines in another encoding may have been appended.
// The bytes of Asian scripts can resemble such lines, so a stretch that makes sense as UTF-16 is read as appended text
// only if the file cannot be decoded otherwise.
func decodeUTF16(raw []byte) (text []byte, ok bool) {
	if !hasUTF16BOM(raw) && bytes.IndexByte(raw, 0) < 0 {
		return nil, false
	}
	isBigEndian := raw[0] == 0xfe || raw[0] == 0
	parts := splitEncodings(raw, isBigEndian, func(segment []byte) bool { return mayBeUTF16(segment, isBigEndian) })
	text, ok = decodeParts(parts)
	if ok {
		return text, true
	}
	text, ok = decodeParts([]encodedPart{{utf16Bytes: raw}})
	if ok {
		return text, true
	}
	return decodeParts(splitEncodings(raw, isBigEndian, func([]byte) bool { return false }))
}

// decodeParts returns the text of all parts, in which appended text starts on a new line. It reports whether they start
// with UTF-16, and all of that is valid.
func decodeParts(parts []encodedPart) (text []byte, ok bool) {
	order, ok := utf16Order(parts[0].utf16Bytes)
	if !ok {
		return nil, false
	}
	for _, p := range parts {
		decoded, err := utf16.UTF16(order, utf16.UseBOM).NewDecoder().Bytes(p.utf16Bytes)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) || bytes.IndexByte(decoded, 0) >= 0 {
			return nil, false
		}
		text = append(text, decoded...)
		inLine := len(text) > 0 && text[len(text)-1] != '\n'
		if inLine && len(p.trailingText) > 0 && p.trailingText[0] != '\r' && p.trailingText[0] != '\n' {
			text = append(text, '\n')
		}
		text = append(text, p.trailingText...)
	}
	return text, true
}

// splitEncodings splits raw into at least one part, assuming that it starts with UTF-16. Each ASCII character of UTF-16
// has a zero byte, so it looks for appended text in the runs that have none, except those that isUTF16 selects.
func splitEncodings(raw []byte, isBigEndian bool, isUTF16 func(segment []byte) bool) (parts []encodedPart) {
	next := bytes.IndexByte(raw, 0) + 1
	if hasUTF16BOM(raw) {
		next = 2
	}
	from := 0 // the start of the current part
	for next > 0 && next < len(raw) {
		if next+1 < len(raw) && raw[next+1] == 0 { // another ASCII character
			next += 2
			continue
		}
		start := next + (next-from)%2 // the zero byte may be the first half of a character
		length := bytes.IndexByte(raw[start:], 0)
		if length < 0 {
			end := raw[start:]
			if isAppendedAtEnd(raw[from:start], end) && (len(end)%2 != 0 || !isUTF16(end)) {
				return append(parts, encodedPart{raw[from:start], end})
			}
			break
		}
		next = start + length + 1
		if !isBigEndian {
			length = max(0, length-1) // the next character starts before its zero byte
		}
		run := raw[start : start+length]
		lines := run[:bytes.LastIndexByte(run, '\n')+1]
		if !utf8.Valid(lines) || hasControlBytes(lines) || !looksLikeTableEntry(lines) {
			continue
		}
		shiftsRest := len(lines)%2 != 0 && startsWithUTF16(raw[start+len(lines):], isBigEndian)
		if shiftsRest || !isUTF16(lines) {
			parts = append(parts, encodedPart{raw[from:start], lines})
			from = start + len(lines)
		}
	}
	return append(parts, encodedPart{utf16Bytes: raw[from:]})
}

// startsWithUTF16 reports whether raw starts with a byte-order mark, or with four Latin characters in UTF-16.
func startsWithUTF16(raw []byte, isBigEndian bool) bool {
	if hasUTF16BOM(raw) {
		return true
	}
	if !isBigEndian && len(raw) > 0 {
		raw = raw[1:]
	}
	return len(raw) > 6 && raw[0]|raw[2]|raw[4]|raw[6] == 0
}

// isAppendedAtEnd reports whether end, which follows the last ASCII character of the UTF-16 in before, is in another
// encoding. No single sign proves that: UTF-16 in Asian scripts can show any of them, and appended text can lack any.
func isAppendedAtEnd(before, end []byte) bool {
	isOneCharacter := len(end) <= 2 && len(bytes.Trim(end, "\r\n")) > 0
	if len(end) == 0 || isOneCharacter || hasControlBytes(end) {
		return false
	}
	isEmptyFile := len(before) == 2 && hasUTF16BOM(before)
	startsLine := isEmptyFile || bytes.HasSuffix(before, []byte("\n\x00")) || bytes.HasSuffix(before, []byte("\x00\n"))
	signs := 0
	for _, present := range []bool{startsLine, end[len(end)-1] == '\n', len(end)%2 != 0, utf8.Valid(end), looksLikeTableEntry(end)} {
		if present {
			signs++
		}
	}
	return signs >= 3
}

// domainEnd matches the end of a domain in a table, which other scripts practically never produce by chance.
var domainEnd = regexp.MustCompile(`[a-z0-9]\.[a-z]{2,}[\s:]`)

// mayBeUTF16 reports whether a stretch without zero bytes makes sense as UTF-16. ASCII that is read in pairs yields
// ideographs, mixed with characters that no language uses or, from tabs and line endings, with Indic letters.
func mayBeUTF16(segment []byte, isBigEndian bool) bool {
	if len(bytes.Trim(segment, "\r\n")) == 0 || domainEnd.Match(segment) {
		return false
	}
	hasIndic := false
	hasEastAsian := false
	for i := 0; i+1 < len(segment); i += 2 {
		r := rune(segment[i+1])<<8 | rune(segment[i])
		if isBigEndian {
			r = rune(segment[i])<<8 | rune(segment[i+1])
		}
		if isRareRune(r) || !unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.P, unicode.S, unicode.Z, unicode.Cf, unicode.Cs) {
			return false
		}
		hasIndic = hasIndic || (r >= 0x0900 && r <= 0x0dff)
		hasEastAsian = hasEastAsian || (r >= 0x3000 && r <= 0x9fff)
	}
	return !hasIndic || !hasEastAsian
}

// isRareRune reports whether r is a character that ordinary text lacks, but that pairs of ASCII bytes often yield.
func isRareRune(r rune) bool {
	return (r >= 0x2041 && r <= 0x207a) || // editorial marks and invisible operators
		(r >= 0x2e00 && r <= 0x2eff) || // supplemental punctuation and radicals
		(r >= 0x3400 && r <= 0x4dff) // historical ideographs
}

// separatedWords matches two words with the punctuation of a table's entry between them.
var separatedWords = regexp.MustCompile(`[[:alnum:]][.@: \t]+[[:alnum:]]`)

// looksLikeTableEntry reports whether text seems to have a domain, an address, or a key with a value. Up to three characters of UTF-16
// would too often match by chance.
func looksLikeTableEntry(text []byte) bool { return len(text) > 6 && separatedWords.Match(text) }

// hasControlBytes reports whether text has ASCII control characters other than tabs and line endings.
func hasControlBytes(text []byte) bool {
	return bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\t' && r != '\r' && r != '\n' })
}
