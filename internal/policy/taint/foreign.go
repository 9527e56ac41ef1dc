package taint

import (
	"errors"
	"strings"

	"quorumta/mail"
)

// marks is where the private characters begin; there is one for each of ASCII.
const marks = mail.Marks

// meaning are the characters of ASCII that mean something to a reader, beside
// those that control something. A dot does where it may lead out of a folder.
const meaning = ` "#'(),/:;<>@[\]|`

// Mark is a text with all that could mean something marked.
func Mark(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r == '.' || r < ' ' || r >= 0x7f || strings.ContainsRune(meaning, r) }) {
		return text
	}
	last := '.'
	return strings.Map(func(r rune) rune {
		before := last
		last = r
		switch {
		case r < ' ', r == 0x7f, strings.ContainsRune(meaning, r), r == '.' && before == '.':
			return marks + r
		case marked(r):
			return '\uFFFD'
		}
		return r
	}, text)
}

// MarkAddress is an address with all marked but what it is made of: the quotes
// around its local-part, what they quote with, and the @ behind it.
func MarkAddress(text string) string {
	end := strings.LastIndexByte(text, '@')
	if end < 0 {
		end = len(text)
	}
	local, domain := text[:end], text[end:]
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
		if quoted = r == '\\' && !quoted; quoted {
			b.WriteRune(r)
			continue
		}
		b.WriteString(Mark(string(r)))
	}
	b.WriteByte('"')
	return b.String() + domain
}

func marked(r rune) bool { return mail.Marked(r) }

// OneLine is a text with a blank for each character that ends a line or controls
// something, marked or not.
func OneLine(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case controls(r):
			return ' '
		case marked(r) && controls(r-marks):
			return marks + ' '
		}
		return r
	}, text)
}

func controls(r rune) bool { return r < ' ' || r >= 0x7f && r < 0xa0 || r == '\u2028' || r == '\u2029' }

// Foreign reports whether a text has characters that come from strangers and
// could mean something.
func Foreign(text string) bool { return strings.ContainsFunc(text, marked) }

// Plain is a text without marks, as people read it.
func Plain(text string) string {
	if strings.IndexByte(text, first) < 0 {
		return text // as nearly all are
	}
	return mail.Unmarked(text)
}

// first is the first octet of each mark in UTF-8.
const first = 0xf3

// ParseAddress reads a marked text as mail.ParseAddress does: what is marked is a
// part of the local-part or of the domain, wherever it stands.
func ParseAddress(text string) (mail.Address, error) {
	if !Foreign(text) {
		return mail.ParseAddress(text)
	}
	at, quoted := -1, false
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
	// What an administrator wrote has to be right as it stands.
	written := strings.Map(func(r rune) rune {
		if marked(r) {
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
	return mail.ParseAddress(mail.Address{Local: Plain(local), Domain: Plain(text[at+1:])}.String())
}

var errNoDomain = errors.New("the address has no domain")

// unquote takes out the backslashes that quote.
func unquote(s string) string {
	var b strings.Builder
	quoted := false
	for _, r := range s {
		if quoted = r == '\\' && !quoted; !quoted {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// ErrPath is the error for what cannot be a part of a path.
var ErrPath = errors.New("a value taken from the message is not safe to use as a file name")

// Path reads a marked text as a path: what is marked never leads from one folder
// into another.
func Path(text string) (string, error) {
	if strings.ContainsFunc(text, func(r rune) bool { return r == marks+'/' || r >= marks && r < marks+' ' }) {
		return "", ErrPath
	}
	for part := range strings.SplitSeq(text, "/") {
		if Foreign(part) && strings.Trim(Plain(part), ".") == "" {
			return "", ErrPath
		}
	}
	return Plain(text), nil
}

// Command reads a marked text as the line of a command, of words between white
// space, in quotes or not: what is marked stays within its word.
func Command(text string) string {
	if !Foreign(text) {
		return text
	}
	var words []string
	for rest := strings.TrimLeft(text, " \t"); rest != ""; rest = strings.TrimLeft(rest, " \t") {
		end := wordEnd(rest)
		word := rest[:end]
		if rest = rest[end:]; Foreign(word) {
			word = quoteWord(word)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// wordEnd is where the first word of a command ends.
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

// quoteWord puts a word into double quotes, in which a backslash quotes.
func quoteWord(word string) string {
	switch {
	case len(word) > 1 && word[0] == '"' && word[len(word)-1] == '"':
		word = unquote(word[1 : len(word)-1])
	case len(word) > 1 && word[0] == '\'' && word[len(word)-1] == '\'':
		word = word[1 : len(word)-1]
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(Plain(word)) + `"`
}
