package local

import (
	"strings"
	"unicode/utf8"
)

// SanitizeOutput sanitizes another program's output for logs and DSNs. It replaces invalid UTF-8 and ASCII control
// characters other than line endings with "?", and trims trailing newlines.
func SanitizeOutput(s string) string {
	clean := strings.Map(func(r rune) rune {
		if (r != '\n' && r < ' ') || r == 0x7f || r == utf8.RuneError {
			return '?'
		}
		return r
	}, strings.ReplaceAll(s, "\r\n", "\n"))
	return strings.TrimRight(clean, "\n")
}
