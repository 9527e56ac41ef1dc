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

// Printable makes untrusted text safe to print on one terminal line. Line breaks and tabs become spaces.
// Control, bidirectional and invisible characters are escaped as in JSON, such as \u009b.
func Printable(s string) string {
	if isPlainASCII(s) && !strings.ContainsAny(s, "\n\t") {
		return s
	}
	var b strings.Builder
	for _, part := range strings.FieldsFunc(s, isNewlineOrTab) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.Write(appendPrintable(nil, []byte(part)))
	}
	return b.String()
}

// isNewlineOrTab reports whether r is CR, LF or a tab.
func isNewlineOrTab(r rune) bool { return r == '\n' || r == '\r' || r == '\t' }

// NewTerminalWriter returns a writer that escapes its output like Printable, but preserves newlines and tabs. JSON
// remains valid and keeps its meaning. The writer is safe for concurrent use if each write consists of whole
// characters.
func NewTerminalWriter(w io.Writer) io.Writer { return &terminalWriter{out: w} }

// terminalWriter implements NewTerminalWriter. It buffers an incomplete UTF-8 sequence between writes.
type terminalWriter struct {
	out         io.Writer
	mu          sync.Mutex
	partialRune []byte
}

// Write implements io.Writer. It holds back an incomplete UTF-8 sequence at the end of p until the next call, so that a
// character that is split between two writes is not treated as invalid.
func (t *terminalWriter) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := p
	if len(t.partialRune) > 0 {
		text = append(t.partialRune, p...)
		t.partialRune = nil
	}
	if !isPlainASCII(text) {
		end := len(text)
		for n := 1; n < utf8.UTFMax && n <= len(text); n++ {
			if last := text[len(text)-n:]; utf8.RuneStart(last[0]) {
				if !utf8.FullRune(last) {
					end -= n
				}
				break
			}
		}
		t.partialRune = append([]byte(nil), text[end:]...)
		text = appendPrintable(nil, text[:end])
	}
	if _, err := t.out.Write(text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isPlainASCII reports whether text is ASCII that needs no escaping.
func isPlainASCII[T string | []byte](text T) bool {
	// Skip eight bytes at a time while none of them needs a closer look.
	for len(text) >= 8 && !hasSpecialByte(uint64(text[0])|uint64(text[1])<<8|uint64(text[2])<<16|uint64(text[3])<<24|
		uint64(text[4])<<32|uint64(text[5])<<40|uint64(text[6])<<48|uint64(text[7])<<56) {
		text = text[8:]
	}
	for i := range len(text) {
		if c := text[i]; (c < ' ' && c != '\n' && c != '\t') || c >= 0x7f {
			return false
		}
	}
	return true
}

// hasSpecialByte reports whether any of eight packed bytes is non-ASCII or a control character.
func hasSpecialByte(octets uint64) bool {
	const lowBits, highBits = 0x0101010101010101, 0x8080808080808080
	xorDEL := octets ^ 0x7f*lowBits
	return (octets|(octets-' '*lowBits)&^octets|(xorDEL-lowBits)&^xorDEL)&highBits != 0
}

// appendPrintable appends text to b, escaping unsafe characters. Invalid UTF-8, which never occurs in JSON,
// becomes \xNN.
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

// isVisible reports whether r is safe to print: a printable character, space, newline or tab.
func isVisible(r rune) bool {
	return r == '\n' || r == '\t' || unicode.IsPrint(r) || unicode.Is(unicode.Zs, r)
}
