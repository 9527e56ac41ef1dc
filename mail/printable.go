package mail

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Printable is text of strangers on one line, as it may stand on a terminal: line
// ends and tabs are spaces, and what draws on it, turns its text around or cannot be
// seen is written as \u009b, the way JSON has it.
func Printable(s string) string {
	if isPlain(s) && !strings.ContainsAny(s, "\n\t") {
		return s
	}
	var b strings.Builder
	for _, part := range strings.FieldsFunc(s, isBreak) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.Write(appendPrintable(nil, []byte(part)))
	}
	return b.String()
}

// isBreak finds what separates lines and columns.
func isBreak(r rune) bool { return r == '\n' || r == '\r' || r == '\t' }

// Terminal is a writer in front of one that people look at: all text goes there as
// Printable has it, but that lines and tabs stay. JSON stays JSON, and means the same.
// It may be used from many goroutines, each writing whole characters.
func Terminal(w io.Writer) io.Writer { return &terminal{to: w} }

// terminal keeps the beginning of a character whose end has not come yet.
type terminal struct {
	to   io.Writer
	mu   sync.Mutex
	part []byte
}

// Write implements io.Writer.
func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := p
	if len(t.part) > 0 {
		text = append(t.part, p...)
		t.part = nil
	}
	if !isPlain(text) {
		end := len(text)
		for n := 1; n < utf8.UTFMax && n <= len(text); n++ {
			if last := text[len(text)-n:]; utf8.RuneStart(last[0]) {
				if !utf8.FullRune(last) {
					end -= n
				}
				break
			}
		}
		t.part = append([]byte(nil), text[end:]...)
		text = appendPrintable(nil, text[:end])
	}
	if _, err := t.to.Write(text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isPlain reports whether text is ASCII that needs no escape, as nearly all is.
func isPlain[T string | []byte](text T) bool {
	for len(text) >= 8 && !isSpecial(uint64(text[0])|uint64(text[1])<<8|uint64(text[2])<<16|uint64(text[3])<<24|
		uint64(text[4])<<32|uint64(text[5])<<40|uint64(text[6])<<48|uint64(text[7])<<56) {
		text = text[8:]
	}
	for i := range len(text) {
		if c := text[i]; c < ' ' && c != '\n' && c != '\t' || c >= 0x7f {
			return false
		}
	}
	return true
}

// isSpecial reports whether one of eight octets is no ASCII, or controls something.
func isSpecial(octets uint64) bool {
	const each, high = 0x0101010101010101, 0x8080808080808080
	deleted := octets ^ 0x7f*each
	return (octets|(octets-' '*each)&^octets|(deleted-each)&^deleted)&high != 0
}

// appendPrintable appends text with its escapes to a buffer; octets that are no
// UTF-8 become \xNN, which JSON never has.
func appendPrintable(b, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1:
			b = fmt.Appendf(b, `\x%02x`, text[0])
		case isVisible(r):
			b = append(b, text[:size]...)
		default:
			for _, unit := range utf16.Encode([]rune{r}) {
				b = fmt.Appendf(b, `\u%04x`, unit)
			}
		}
		text = text[size:]
	}
	return b
}

// isVisible reports whether a character may go to a terminal: what has a picture,
// and spaces.
func isVisible(r rune) bool {
	return r == '\n' || r == '\t' || unicode.IsPrint(r) || unicode.Is(unicode.Zs, r)
}
