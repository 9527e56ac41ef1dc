package textutil

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// IsASCII reports whether text has no byte with the high bit set.
func IsASCII[T ~string | ~[]byte](text T) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// IsWordByte reports whether c is an ASCII letter, a digit or an underscore.
func IsWordByte(c byte) bool {
	return c == '_' || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
}

// ContainsFold reports whether list contains text, ignoring case.
func ContainsFold(list []string, text string) bool {
	for _, item := range list {
		if strings.EqualFold(item, text) {
			return true
		}
	}
	return false
}

// Truncate returns at most maxBytes bytes from the start of text, without splitting a character.
func Truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

// FirstBytes is like Truncate, but may split a character.
func FirstBytes(text string, maxBytes int) string { return text[:min(len(text), maxBytes)] }

// Plural returns noun with the suffix "s", unless n is 1.
func Plural[N int | uint64](n N, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}

// FormatCount returns a number with its noun, such as "1 error" or "2 errors".
func FormatCount[N int | uint64](n N, noun string) string {
	return fmt.Sprintf("%d %s", n, Plural(n, noun))
}

// ShellQuote returns text in single quotes, as one word of a POSIX shell command.
func ShellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
