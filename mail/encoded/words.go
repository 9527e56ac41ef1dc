package encoded

import (
	"encoding/base64"
	"strings"
)

// longestCharset bounds the name of a character set.
const longestCharset = 75

// Words is a text with its encoded words decoded, wherever they stand. Letters may be cut
// between words, and base64 may lack its end.
func Words(text string) string { return words(text, false) }

// Joined does the same, but takes base64 that is cut between words for one text. Where that
// makes a difference, some programs do this and others that.
func Joined(text string) string { return words(text, true) }

func words(text string, join bool) string {
	if !strings.Contains(text, "=?") {
		return text
	}
	var b strings.Builder
	r := run{join: join}
	for {
		start := strings.Index(text, "=?")
		if start < 0 {
			break
		}
		w, rest, ok := cutWord(text[start+2:])
		if !ok {
			r.end(&b)
			b.WriteString(text[:start+2])
			text = text[start+2:]
			continue
		}
		// White space between words is no part of the text (section 6.2).
		if between := text[:start]; !r.open || strings.Trim(between, " \t\r\n") != "" {
			r.end(&b)
			b.WriteString(between)
		}
		r.add(&b, w)
		text = rest
	}
	r.end(&b)
	b.WriteString(text)
	return b.String()
}

// word is charset?q?text.
type word struct {
	charset, text string
	base64        bool
}

// cutWord reads the word behind a "=?", and returns what follows it. One without an end goes
// up to that of the text.
func cutWord(s string) (w word, rest string, ok bool) {
	end := strings.IndexByte(s[:min(len(s), longestCharset)], '?')
	if end <= 0 || len(s) < end+3 || s[end+2] != '?' || strings.ContainsAny(s[:end], " \t") {
		return w, s, false
	}
	w.charset = s[:end]
	switch s[end+1] {
	case 'b', 'B':
		w.base64 = true
	case 'q', 'Q':
	default:
		return w, s, false
	}
	w.text, rest, _ = strings.Cut(s[end+3:], "?=")
	return w, rest, true
}

// run is words with nothing between them, of one character set: their octets belong together.
type run struct {
	open, join bool
	charset    string
	octets     []byte
	base64     []byte // what is not decoded yet
}

func (r *run) add(b *strings.Builder, w word) {
	if r.open && !strings.EqualFold(r.charset, w.charset) {
		r.end(b)
	}
	r.open, r.charset = true, w.charset
	if !w.base64 || !r.join {
		r.decode()
	}
	if w.base64 {
		r.base64 = append(r.base64, w.text...)
	} else {
		r.octets = appendQuoted(r.octets, w.text)
	}
}

// decode decodes the base64 that was kept.
func (r *run) decode() {
	r.octets = appendBase64(r.octets, r.base64)
	r.base64 = r.base64[:0]
}

// end writes the text of the words.
func (r *run) end(b *strings.Builder) {
	if !r.open {
		return
	}
	r.decode()
	b.WriteString(Text(r.charset, string(r.octets)))
	r.open, r.octets = false, r.octets[:0]
}

// appendBase64 decodes a text, without what is no base64. What follows an end begins anew.
func appendBase64(octets, text []byte) []byte {
	kept := make([]byte, 0, len(text))
	for _, c := range append(text, '=') {
		if isBase64(c) {
			kept = append(kept, c)
		} else if c == '=' {
			if len(kept)%4 == 1 {
				kept = kept[:len(kept)-1]
			}
			octets, _ = base64.RawStdEncoding.AppendDecode(octets, kept)
			kept = kept[:0]
		}
	}
	return octets
}

// appendQuoted decodes the text of a word in Q (section 4.2); what is no escape stays.
func appendQuoted(octets []byte, text string) []byte {
	return appendEscaped(octets, strings.ReplaceAll(text, "_", " "), '=')
}

// Percent is a text with its escapes decoded, as a%2Eb (RFC 2231, section 4); what is no escape
// stays.
func Percent(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	return string(appendEscaped(nil, text, '%'))
}

// appendEscaped decodes octets that are written as an escape and two digits.
func appendEscaped(octets []byte, text string, escape byte) []byte {
	for i := 0; i < len(text); i++ {
		if text[i] == escape && i+2 < len(text) {
			if high, low := digit(text[i+1]), digit(text[i+2]); high >= 0 && low >= 0 {
				octets = append(octets, byte(high<<4|low))
				i += 2
				continue
			}
		}
		octets = append(octets, text[i])
	}
	return octets
}

// digit is the value of a hexadecimal digit, -1 for others.
func digit(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}
