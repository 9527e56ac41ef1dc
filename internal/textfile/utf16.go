package textfile

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"quorumta/internal/lazyregexp"
)

// HasUTF16BOM reports whether raw starts with a byte-order mark of UTF-16.
func HasUTF16BOM(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte{0xff, 0xfe}) || bytes.HasPrefix(raw, []byte{0xfe, 0xff})
}

// decodeUTF16 converts a file that starts with a byte-order mark. It reports false unless all of the file is UTF-16.
func decodeUTF16(raw []byte) (text []byte, ok bool) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil || bytes.ContainsRune(text, utf8.RuneError) || bytes.IndexByte(text, 0) >= 0 {
		return nil, false
	}
	return text, !hasUTF8Line(raw)
}

var (
	// asciiEntry matches a part of a domain, an address, or a key with its value.
	asciiEntry = lazyregexp.New(`[a-z0-9](?:[.@]|:?[ \t]+)[a-z0-9]{2}|\d\.\d+\.\d|[a-z]{3}[ \t]+[A-Z]{2}`)
	// asciiLineEnd matches the end of a line of ASCII. No language ends that way in little-endian UTF-16.
	asciiLineEnd = lazyregexp.New(`(?:[ -~]{2}|\r)\n$`)
)

// hasUTF8Line reports whether a line of UTF-8 was added to a file in UTF-16. The decoder cannot tell, because pairs of
// ASCII bytes are valid ideographs. Unlike ASCII characters in UTF-16, such a line has no NUL bytes.
func hasUTF8Line(raw []byte) bool {
	isLittleEndian := raw[0] == 0xff
	if isLittleEndian && asciiLineEnd.MatchString(string(raw[max(0, len(raw)-3):])) {
		return true
	}
	for rest := raw[2:]; len(rest) > 0; {
		run, after, found := bytes.Cut(rest, []byte{0})
		rest = after
		if found {
			run = run[:bytes.LastIndexByte(run, '\n')+1]
		}
		if len(run) > 6 && utf8.Valid(run) && asciiEntry.MatchString(string(run)) {
			return true
		}
	}
	return false
}

var errUndecoded = errors.New("the file is in UTF-16 without a byte-order mark, is damaged, or mixes encodings: " +
	"save the file as UTF-8, and retype any lines that were appended in another encoding")

// CheckDecoded returns an error if a result of Decode still starts as UTF-16 does: with a byte-order mark, or with a
// NUL in every other byte.
func CheckDecoded(text []byte) error {
	if HasUTF16BOM(text) {
		return errUndecoded
	}
	if len(text) < 4 {
		return nil
	}
	evenNULs := text[0] == 0 && text[2] == 0
	oddNULs := text[1] == 0 && text[3] == 0
	if evenNULs != oddNULs {
		return errUndecoded
	}
	return nil
}
