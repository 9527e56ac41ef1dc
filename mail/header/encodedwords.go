package header

import (
	"encoding/base64"
	"strings"
)

// maxCharsetLen limits the length of a charset name.
const maxCharsetLen = 75

// DecodeWords decodes all encoded words in text, wherever they appear. It accepts characters split across words, and
// base64 without padding.
func DecodeWords(text string) string { return decodeWordRuns(text, wordRun{}) }

// DecodeWordsNarrow is like DecodeWords, but converts charsets as DecodeCharsetNarrow does.
func DecodeWordsNarrow(text string) string { return decodeWordRuns(text, wordRun{narrow: true}) }

// DecodeWordsJoined is like DecodeWordsNarrow, but concatenates the base64 of adjacent words before decoding it. Mail clients differ
// on this point.
func DecodeWordsJoined(text string) string {
	return decodeWordRuns(text, wordRun{narrow: true, join: true})
}

// decodeWordRuns decodes the RFC 2047 encoded words in text. r must be empty, and supplies the decoding options. It
// collects adjacent words with the same charset, which are decoded together.
func decodeWordRuns(text string, r wordRun) string {
	if !strings.Contains(text, "=?") {
		return text
	}
	var b strings.Builder
	for {
		start := strings.Index(text, "=?")
		if start < 0 {
			break
		}
		w, rest, ok := cutEncodedWord(text[start+2:])
		if !ok {
			r.flush(&b)
			b.WriteString(text[:start+2])
			text = text[start+2:]
			continue
		}
		// White space between encoded words is ignored (section 6.2).
		if between := text[:start]; !r.isOpen || strings.Trim(between, " \t\r\n") != "" {
			r.flush(&b)
			b.WriteString(between)
		}
		r.add(&b, w)
		text = rest
	}
	r.flush(&b)
	b.WriteString(text)
	return b.String()
}

// encodedWord is a parsed encoded word, =?charset?encoding?text?=.
type encodedWord struct {
	charset, text string
	base64        bool
}

// cutEncodedWord parses the encoded word that follows "=?" and returns the remaining text. An unterminated word
// extends to the end of s.
func cutEncodedWord(s string) (w encodedWord, rest string, ok bool) {
	end := strings.IndexByte(s[:min(len(s), maxCharsetLen)], '?')
	if end <= 0 || len(s) < end+3 || s[end+2] != '?' || strings.ContainsAny(s[:end], " \t") {
		return w, s, false
	}
	w.charset = s[:end]
	switch s[end+1] {
	case 'b', 'B':
		w.base64 = true
	case 'q', 'Q': // Q encoding, so base64 stays false
	default:
		return w, s, false
	}
	w.text, rest, _ = strings.Cut(s[end+3:], "?=")
	return w, rest, true
}

// wordRun accumulates adjacent encoded words with the same charset, whose bytes are converted together.
type wordRun struct {
	// join and narrow select the behavior of DecodeWordsJoined and DecodeWordsNarrow.
	join, narrow bool

	isOpen        bool
	charset       string
	octets        []byte
	pendingBase64 []byte // not yet decoded
}

// add appends w to the run, first flushing the run to b if the charset changes.
func (r *wordRun) add(b *strings.Builder, w encodedWord) {
	if r.isOpen && !strings.EqualFold(r.charset, w.charset) {
		r.flush(b)
	}
	r.isOpen = true
	r.charset = w.charset
	if !w.base64 || !r.join {
		r.decode()
	}
	if w.base64 {
		r.pendingBase64 = append(r.pendingBase64, w.text...)
	} else {
		r.octets = appendDecodedQ(r.octets, w.text)
	}
}

// decode decodes the pending base64.
func (r *wordRun) decode() {
	r.octets = appendDecodedBase64(r.octets, r.pendingBase64)
	r.pendingBase64 = r.pendingBase64[:0]
}

// flush writes the run to b as UTF-8 and resets it.
func (r *wordRun) flush(b *strings.Builder) {
	if !r.isOpen {
		return
	}
	r.decode()
	if r.narrow {
		b.WriteString(DecodeCharsetNarrow(r.charset, string(r.octets)))
	} else {
		b.WriteString(DecodeCharset(r.charset, string(r.octets)))
	}
	r.isOpen = false
	r.octets = r.octets[:0]
}

// appendDecodedBase64 appends the decoded text to octets. It skips invalid characters, and restarts decoding after
// padding.
func appendDecodedBase64(octets, text []byte) []byte {
	kept := make([]byte, 0, len(text))
	for _, c := range append(text, '=') {
		if isBase64Char(c) {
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

// appendDecodedQ appends the decoded Q-encoded text (section 4.2) to octets. Invalid escapes are left unchanged.
func appendDecodedQ(octets []byte, text string) []byte {
	return appendUnescaped(octets, strings.ReplaceAll(text, "_", " "), '=')
}

// DecodePercent decodes percent escapes such as a%2Eb (RFC 2231, section 4). Invalid escapes are left unchanged.
func DecodePercent(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	return string(appendUnescaped(nil, text, '%'))
}

// appendUnescaped appends text to octets, decoding each escape byte that is followed by two hex digits.
func appendUnescaped(octets []byte, text string, escape byte) []byte {
	for i := 0; i < len(text); i++ {
		if text[i] == escape && i+2 < len(text) {
			high := hexValue(text[i+1])
			low := hexValue(text[i+2])
			if high >= 0 && low >= 0 {
				octets = append(octets, byte(high<<4|low))
				i += 2
				continue
			}
		}
		octets = append(octets, text[i])
	}
	return octets
}

// hexValue returns the value of a hex digit, or -1.
func hexValue(c byte) int {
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
