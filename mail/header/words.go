package header

import (
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxWordLen is the maximum length of an encoded word in bytes (RFC 2047, section 2). minWordLen is the least
// space on a line that is worth using for one.
const (
	maxWordLen = 75
	minWordLen = 30
)

// encodeWords encodes text as space-separated encoded words (RFC 2047) that are also safe in a phrase (section
// 5, rule 3). width is the space available for the first word, in bytes.
func encodeWords(text string, width int) string {
	charset := "utf-8"
	if !utf8.ValidString(text) {
		charset = "unknown-8bit" // RFC 1428
	}
	escaped := 0
	for i := range len(text) {
		if !isLiteralInQWord(text[i]) {
			escaped++
		}
	}
	wordPrefix := "=?" + charset + "?q?"
	// Use the Q encoding unless more than two thirds of the bytes of UTF-8 text would need escaping.
	useQ := 3*escaped <= 2*len(text) || charset != "utf-8"
	if !useQ {
		wordPrefix = "=?" + charset + "?b?"
	}
	if width < minWordLen {
		width = maxWordLen
	}
	var b strings.Builder
	for maxLen := min(width, maxWordLen); text != ""; maxLen = maxWordLen {
		n := 0
		maxLen := maxLen - len(wordPrefix) - len("?=")
		for n < len(text) {
			_, size := utf8.DecodeRuneInString(text[n:])
			if wordLength(text[:n+size], useQ) > maxLen {
				break
			}
			n += size
		}
		b.WriteString(wordPrefix + encodeWordText(text[:n], useQ) + "?=")
		text = text[n:]
		if text != "" {
			b.WriteByte(' ')
		}
	}
	return b.String()
}

// isLiteralInQWord reports whether c needs no =XX escape in a Q-encoded word of a phrase.
func isLiteralInQWord(c byte) bool {
	return c == ' ' || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || strings.IndexByte("!*+-/", c) >= 0
}

// wordLength returns the length of text in Q encoding if quoted is set, and otherwise in base64.
func wordLength(text string, quoted bool) int {
	if !quoted {
		return base64.StdEncoding.EncodedLen(len(text))
	}
	n := len(text)
	for i := range len(text) {
		if !isLiteralInQWord(text[i]) {
			n += 2
		}
	}
	return n
}

// encodeWordText encodes text in Q encoding if quoted is set, and otherwise in base64.
func encodeWordText(text string, quoted bool) string {
	if !quoted {
		return base64.StdEncoding.EncodeToString([]byte(text))
	}
	var b strings.Builder
	for i := range len(text) {
		switch c := text[i]; {
		case c == ' ':
			b.WriteByte('_')
		case isLiteralInQWord(c):
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "=%02X", c)
		}
	}
	return b.String()
}
