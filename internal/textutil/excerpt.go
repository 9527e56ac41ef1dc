package textutil

import (
	"strings"
	"unicode"
)

const (
	// minExcerptLen is the length in characters of the shortest excerpt, and that of most one-time codes.
	minExcerptLen = 6
	// maxIndexedRunes limits the characters of a source from which excerpts are found.
	maxIndexedRunes = 4096
)

// ExcerptSource is a text that others may quote. It is immutable. Nothing quotes a nil ExcerptSource.
type ExcerptSource struct {
	text string
	// windows holds each run of width characters, in lowercase.
	windows map[string]bool
	width   int
}

// NewExcerptSource indexes text, which must not be empty.
func NewExcerptSource(text string) *ExcerptSource {
	lower := lowerRunes(text)
	lower = lower[:min(len(lower), maxIndexedRunes)]
	s := &ExcerptSource{text: text, windows: map[string]bool{}, width: min(minExcerptLen, len(lower))}
	for i := 0; i+s.width <= len(lower); i++ {
		s.windows[string(lower[i:i+s.width])] = true
	}
	return s
}

// IsQuotedIn reports whether text contains the whole source.
func (s *ExcerptSource) IsQuotedIn(text string) bool {
	return s != nil && strings.Contains(text, s.text)
}

// ReplaceExcerpts returns text with placeholder instead of each excerpt.
func (s *ExcerptSource) ReplaceExcerpts(text, placeholder string) string {
	if s == nil {
		return text
	}
	pieces := strings.Split(text, s.text)
	for i := range pieces {
		pieces[i] = s.replaceWindows(pieces[i], placeholder)
	}
	return strings.Join(pieces, placeholder)
}

// replaceWindows replaces each run of adjacent or overlapping windows.
func (s *ExcerptSource) replaceWindows(text, placeholder string) string {
	var b strings.Builder
	lower := lowerRunes(text)
	end := -1 // of the latest excerpt
	for i, r := range []rune(text) {
		if i+s.width <= len(lower) && s.windows[string(lower[i:i+s.width])] {
			if i > end {
				b.WriteString(placeholder)
			}
			end = i + s.width
		}
		if i >= end {
			b.WriteRune(r)
		}
	}
	if end < 0 {
		return text
	}
	return b.String()
}

// lowerRunes returns the characters of text in lowercase.
func lowerRunes(text string) []rune { return []rune(strings.Map(unicode.ToLower, text)) }
