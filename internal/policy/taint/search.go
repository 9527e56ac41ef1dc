package taint

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Trim removes leading and trailing white space, marked or not.
func Trim(text string) string {
	plain := Plain(text)
	left := utf8.RuneCountInString(plain) - utf8.RuneCountInString(strings.TrimLeftFunc(plain, unicode.IsSpace))
	kept := utf8.RuneCountInString(strings.TrimSpace(plain))
	return string([]rune(text)[left : left+kept])
}

// findRanges returns the start and end of up to n occurrences of what in text, or of all if n is negative.
func findRanges(text, what []rune, n int) [][2]int {
	var found [][2]int
	for i := 0; i+len(what) <= len(text) && (n < 0 || len(found) < n); {
		if !slices.Equal(text[i:i+len(what)], what) {
			i++
			continue
		}
		found = append(found, [2]int{i, i + len(what)})
		i += max(len(what), 1)
	}
	return found
}

// Replace is like strings.Replace, but ignores markers when searching and preserves them in the result.
func Replace(text, what, by string, n int) string {
	marked, with := []rune(text), []rune(by)
	var out []rune
	last := 0
	for _, cut := range findRanges([]rune(Plain(text)), []rune(what), n) {
		out = append(append(out, marked[last:cut[0]]...), with...)
		last = cut[1]
	}
	return string(append(out, marked[last:]...))
}

// Split is like strings.SplitN, but ignores markers when searching and preserves them in the result.
func Split(text, by string, n int) []string {
	if n == 0 || by == "" { // no search is needed
		return strings.SplitN(text, by, n)
	}
	if n > 0 {
		n--
	}
	marked := []rune(text)
	var parts []string
	last := 0
	for _, cut := range findRanges([]rune(Plain(text)), []rune(by), n) {
		parts = append(parts, string(marked[last:cut[0]]))
		last = cut[1]
	}
	return append(parts, string(marked[last:]))
}
