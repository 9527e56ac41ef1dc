package taint

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Trim is a text without the white space around it, marked or not.
func Trim(text string) string {
	plain := Plain(text)
	left := utf8.RuneCountInString(plain) - utf8.RuneCountInString(strings.TrimLeftFunc(plain, unicode.IsSpace))
	kept := utf8.RuneCountInString(strings.TrimSpace(plain))
	return string([]rune(text)[left : left+kept])
}

// cuts finds what a text has under its marks: where each begins and ends, in
// characters, n at most.
func cuts(text, what []rune, n int) [][2]int {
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

// Replace puts one text in the place of another, which it finds under the marks: n
// times, or everywhere where that is negative.
func Replace(text, what, by string, n int) string {
	marked, with := []rune(text), []rune(by)
	var out []rune
	last := 0
	for _, cut := range cuts([]rune(Plain(text)), []rune(what), n) {
		out = append(append(out, marked[last:cut[0]]...), with...)
		last = cut[1]
	}
	return string(append(out, marked[last:]...))
}

// Split is strings.SplitN for a text with marks, under which it finds what is between
// the parts.
func Split(text, by string, n int) []string {
	if n == 0 || by == "" { // nothing is looked for
		return strings.SplitN(text, by, n)
	}
	if n > 0 {
		n--
	}
	marked := []rune(text)
	var parts []string
	last := 0
	for _, cut := range cuts([]rune(Plain(text)), []rune(by), n) {
		parts = append(parts, string(marked[last:cut[0]]))
		last = cut[1]
	}
	return append(parts, string(marked[last:]))
}
