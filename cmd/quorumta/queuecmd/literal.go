package queuecmd

import (
	"fmt"
	"strings"
)

// escapeCEL returns text with CEL escapes for everything except ASCII letters, digits and harmless punctuation.
// Clients choose this text, and it passes through three parsers: it must not end a YAML string or comment, refer
// to an environment variable, or end a CEL string.
func escapeCEL(text string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '.' && strings.HasSuffix(text[:i], "env"): // the loader looks for env.NAME even inside strings
			b.WriteString(`\x2e`)
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', strings.ContainsRune("@.-_+=:[] ", r):
			b.WriteRune(r)
		case r <= 0x7f:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
	}
	return b.String()
}

// celString returns text as a CEL string that is safe inside a single-quoted YAML string.
func celString(text string) string { return `"` + escapeCEL(text) + `"` }

// celStringList is like celString for a list of strings.
func celStringList(texts []string) string {
	items := make([]string, len(texts))
	for i, text := range texts {
		items[i] = celString(text)
	}
	return "[" + strings.Join(items, ", ") + "]"
}
