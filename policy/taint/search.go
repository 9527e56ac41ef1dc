package taint

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// trimSpace removes leading and trailing white space, marked or not.
func trimSpace(text string) string {
	plain := Unmark(text)
	left := utf8.RuneCountInString(plain) - utf8.RuneCountInString(strings.TrimLeftFunc(plain, unicode.IsSpace))
	length := utf8.RuneCountInString(strings.TrimSpace(plain))
	return string([]rune(text)[left : left+length])
}

// findRanges returns the start and end of up to n occurrences of substr in text, or of all if n is negative.
func findRanges(text, substr []rune, n int) [][2]int {
	var found [][2]int
	for i := 0; i+len(substr) <= len(text) && (n < 0 || len(found) < n); {
		if !slices.Equal(text[i:i+len(substr)], substr) {
			i++
			continue
		}
		found = append(found, [2]int{i, i + len(substr)})
		i += max(len(substr), 1)
	}
	return found
}

// replaceText is like strings.Replace, but ignores markers when searching and preserves them in the result.
func replaceText(text, substr, by string, n int) string {
	marked := []rune(text)
	replacement := []rune(by)
	var out []rune
	last := 0
	for _, match := range findRanges([]rune(Unmark(text)), []rune(substr), n) {
		out = append(append(out, marked[last:match[0]]...), replacement...)
		last = match[1]
	}
	return string(append(out, marked[last:]...))
}

// splitText is like strings.SplitN, but ignores markers when searching and preserves them in the result.
func splitText(text, separator string, n int) []string {
	if n == 0 || separator == "" { // no search is needed
		return strings.SplitN(text, separator, n)
	}
	if n > 0 {
		n--
	}
	marked := []rune(text)
	var parts []string
	last := 0
	for _, match := range findRanges([]rune(Unmark(text)), []rune(separator), n) {
		parts = append(parts, string(marked[last:match[0]]))
		last = match[1]
	}
	return append(parts, string(marked[last:]))
}
