package header

import "strings"

const (
	// preferredLineLen and maxLineLen are the recommended and maximum line lengths, excluding CRLF (RFC 5322,
	// section 2.1.1).
	preferredLineLen = 78
	maxLineLen       = 998
)

// NewFoldedField builds a field from a name and a single-line value, folding it at white space. A word is split only
// if it exceeds the maximum line length.
func NewFoldedField(name, value string) Field {
	var b strings.Builder
	b.Grow(len(name) + len(value) + len(value)/25 + 8)
	b.WriteString(name + ":")
	lineLen := len(name) + 1
	value = strings.TrimRight(value, " \t")
	for first := true; value != ""; first = false {
		word := strings.TrimLeft(value, " \t")
		whitespace := value[:len(value)-len(word)]
		if first || len(whitespace) > preferredLineLen {
			whitespace = " "
		}
		end := strings.IndexAny(word, " \t")
		if end < 0 {
			end = len(word)
		}
		value = word[end:]
		word = word[:end]
		if !first && lineLen+len(whitespace)+len(word) > preferredLineLen {
			b.WriteString("\r\n")
			lineLen = 0
		}
		b.WriteString(whitespace)
		for lineLen += len(whitespace); lineLen+len(word) > maxLineLen; lineLen = 1 {
			b.WriteString(word[:maxLineLen-lineLen] + "\r\n ")
			word = word[maxLineLen-lineLen:]
		}
		b.WriteString(word)
		lineLen += len(word)
	}
	b.WriteString("\r\n")
	return Field(b.String())
}

// Folded returns the field with long lines folded at white space. A line without white space is split only if
// it exceeds the maximum length, preferably after a comma or semicolon.
func (f Field) Folded() Field {
	if len(f) <= preferredLineLen+len("\r\n") {
		return f
	}
	var b strings.Builder
	for line := range strings.Lines(string(f)) {
		from := 0
		if b.Len() == 0 {
			from = strings.IndexByte(line, ':') + 1
		}
		for len(strings.TrimRight(line, "\r\n")) > preferredLineLen {
			at, blank := foldPoint(line, from)
			if at < 0 {
				break
			}
			b.WriteString(line[:at] + "\r\n" + blank)
			line = line[at:]
			from = 0
		}
		b.WriteString(line)
	}
	return Field(b.String())
}

// foldPoint returns the offset after from at which to fold a long line, or -1 to leave it unchanged. blank is
// the space to insert at the start of the continuation line, if it needs one.
func foldPoint(line string, from int) (offset int, blank string) {
	const whitespace = " \t"
	text := strings.TrimRight(line, whitespace+"\r\n")
	wordStart := len(text) - len(strings.TrimLeft(text[from:], whitespace))
	// Prefer the last white space within the preferred length, and then the first one after it.
	offset = strings.LastIndexAny(text[wordStart:min(len(text), max(wordStart, preferredLineLen)+1)], whitespace)
	if offset >= 0 {
		return len(strings.TrimRight(text[:wordStart+offset], whitespace)), ""
	}
	offset = strings.IndexAny(text[wordStart:], whitespace)
	switch {
	case offset >= 0 && wordStart+offset <= maxLineLen:
		return wordStart + offset, ""
	case len(text) <= maxLineLen:
		return -1, ""
	case from > 0 && wordStart > from && offset < maxLineLen && (offset >= 0 || len(text)-wordStart < maxLineLen):
		return from, "" // the first word fits on a line of its own
	}
	// A word must be split, preferably after a comma or semicolon.
	offset = strings.LastIndexAny(text[wordStart:maxLineLen], ",;")
	if offset >= 0 {
		return wordStart + offset + 1, " "
	}
	return maxLineLen, " "
}
