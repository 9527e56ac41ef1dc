package taint

import (
	"errors"
	"strings"

	"quorumta/mail"
)

// specialChars lists the printable ASCII characters that have a meaning to some parser. A dot is special only
// where it could lead out of a directory.
const specialChars = ` "#'(),/:;<>@[\]|`

// Mark replaces special and control characters with markers, including a dot at the start or after another
// dot. Markers already in text become U+FFFD.
//
// Code that combines untrusted input with an administrator's text, as a table does for $1, must call it on the input.
func Mark(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r == '.' || r < ' ' || r >= 0x7f || strings.ContainsRune(specialChars, r) }) {
		return text
	}
	// Starting with a dot makes a leading dot count as a repeated one.
	last := '.'
	return strings.Map(func(r rune) rune {
		before := last
		last = r
		switch {
		case r < ' ', r == 0x7f, strings.ContainsRune(specialChars, r), r == '.' && before == '.':
			return mail.TaintBase + r
		case mail.IsTaintMarker(r):
			return '\uFFFD'
		}
		return r
	}, text)
}

// MarkAddress is like Mark, but preserves the structure of an address: the quotes around the local-part, its
// escaping backslashes and the @.
func MarkAddress(text string) string {
	end := strings.LastIndexByte(text, '@')
	if end < 0 {
		end = len(text)
	}
	local := text[:end]
	domain := text[end:]
	if domain != "" {
		domain = "@" + Mark(domain[1:])
	}
	if len(local) < 2 || local[0] != '"' || local[len(local)-1] != '"' {
		return Mark(local) + domain
	}
	var b strings.Builder
	b.WriteByte('"')
	quoted := false
	for _, r := range local[1 : len(local)-1] {
		quoted = r == '\\' && !quoted
		if quoted {
			b.WriteRune(r)
			continue
		}
		b.WriteString(Mark(string(r)))
	}
	b.WriteByte('"')
	return b.String() + domain
}

// ToOneLine replaces each line break and control character, marked or not, with a space.
func ToOneLine(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case isControl(r):
			return ' '
		case mail.IsTaintMarker(r) && isControl(r-mail.TaintBase):
			return mail.TaintBase + ' '
		}
		return r
	}, text)
}

func isControl(r rune) bool {
	return r < ' ' || (r >= 0x7f && r < 0xa0) || r == '\u2028' || r == '\u2029'
}

// IsTainted reports whether text contains taint markers.
func IsTainted(text string) bool { return strings.ContainsFunc(text, mail.IsTaintMarker) }

// Unmark returns text with each marker replaced by its original character.
func Unmark(text string) string {
	if strings.IndexByte(text, markerLeadByte) < 0 {
		return text // the common case
	}
	return mail.Untaint(text)
}

// markerLeadByte is the first byte of every marker in UTF-8.
const markerLeadByte = 0xf3

// ParseAddress is like mail.ParseAddress, but treats tainted characters as data in the local-part or domain,
// never as syntax.
func ParseAddress(text string) (mail.Address, error) {
	if !IsTainted(text) {
		return mail.ParseAddress(text)
	}
	at := -1
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quoted:
			i++
		case text[i] == '"':
			quoted = !quoted
		case text[i] == '@' && !quoted:
			at = i
		}
	}
	if at < 0 {
		return mail.Address{}, errNoDomain
	}
	// The administrator's part must be valid on its own.
	written := strings.Map(func(r rune) rune {
		if mail.IsTaintMarker(r) {
			return 'x'
		}
		return r
	}, text[:at])
	if _, err := mail.ParseAddress(written + "@x"); err != nil {
		return mail.Address{}, err
	}
	local := text[:at]
	if strings.HasPrefix(local, `"`) {
		local = unquote(local[1 : len(local)-1])
	}
	return mail.ParseAddress(mail.Address{Local: Unmark(local), Domain: Unmark(text[at+1:])}.String())
}

var errNoDomain = errors.New("the address has no domain")

// unquote removes escaping backslashes.
func unquote(s string) string {
	var b strings.Builder
	quoted := false
	for _, r := range s {
		quoted = r == '\\' && !quoted
		if !quoted {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// ErrPath reports untrusted input that is unsafe in a file path.
var ErrPath = errors.New("a value taken from the message is not safe to use as a file name")

// SafePath converts text with markers to a file path. It returns ErrPath for a tainted slash or control character,
// or a tainted component that consists of dots.
func SafePath(text string) (string, error) {
	if strings.ContainsFunc(text, func(r rune) bool { return r == mail.TaintBase+'/' || (r >= mail.TaintBase && r < mail.TaintBase+' ') }) {
		return "", ErrPath
	}
	for part := range strings.SplitSeq(text, "/") {
		if IsTainted(part) && strings.Trim(Unmark(part), ".") == "" {
			return "", ErrPath
		}
	}
	return Unmark(text), nil
}

// SafeCommand converts text with markers to a command line of optionally quoted words. Words with markers are
// quoted, so that tainted input stays within its word.
func SafeCommand(text string) string {
	if !IsTainted(text) {
		return text
	}
	var words []string
	for rest := strings.TrimLeft(text, " \t"); rest != ""; rest = strings.TrimLeft(rest, " \t") {
		end := wordEnd(rest)
		word := rest[:end]
		rest = rest[end:]
		if IsTainted(word) {
			word = quoteWord(word)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// wordEnd returns the index after the first word of a command line.
func wordEnd(s string) int {
	if s[0] != '"' && s[0] != '\'' {
		if end := strings.IndexAny(s, " \t"); end >= 0 {
			return end
		}
		return len(s)
	}
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] == '\\' && s[0] == '"':
			i++
		case s[i] == s[0]:
			return i + 1
		}
	}
	return len(s)
}

// quoteWord removes the markers from a word and puts it in double quotes, with backslash escapes.
func quoteWord(word string) string {
	switch {
	case len(word) > 1 && word[0] == '"' && word[len(word)-1] == '"':
		word = unquote(word[1 : len(word)-1])
	case len(word) > 1 && word[0] == '\'' && word[len(word)-1] == '\'':
		word = word[1 : len(word)-1]
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(Unmark(word)) + `"`
}
