package header

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/mail"
)

// AuthorDomains iterates over the ASCII domains of everything in a From value that a mail client might display as an
// author's address, however malformed. It yields "" for a domain that cannot be parsed, and nothing if no text
// resembles an address with a domain.
func AuthorDomains(value string) iter.Seq[string] {
	return func(yield func(string) bool) {
		boxes := Mailboxes(value)
		if len(boxes) == 0 { // mail clients display the raw text
			for domain := range displayedDomains(value) {
				if !yield(domain) {
					return
				}
			}
		}
		for _, box := range boxes {
			address := box.Address(value)
			if a, err := mail.ParseAddress(address); err == nil && !strings.Contains(address, "=?") {
				domain, _ := a.HostName()
				if _, literal := a.Literal(); !literal && !yield(domain) {
					return
				}
				continue
			}
			for domain := range displayedDomains(stripComments(value[box.AddrStart:box.AddrEnd], " ")) {
				if !yield(domain) {
					return
				}
			}
		}
	}
}

// displayedDomains iterates over the domain after each @ in text, as a reader would see it.
func displayedDomains(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		text = DecodeWords(text)
		if !utf8.ValidString(text) {
			text = DecodeCharset("iso-8859-1", text)
		}
		_, text, more := strings.Cut(visibleText(text), "@")
		for more {
			text = strings.TrimPrefix(text, "[")
			end := strings.IndexFunc(text, func(r rune) bool { return !isDomainRune(r) })
			if end < 0 {
				end = len(text)
			}
			domain := ""
			if name, err := (mail.Address{Domain: text[:end]}).HostName(); err == nil {
				domain = strings.Join(strings.FieldsFunc(name, func(r rune) bool { return r == '.' }), ".")
			}
			if !yield(domain) {
				return
			}
			_, text, more = strings.Cut(text[end:], "@")
		}
	}
}

// visibleText removes invisible characters, and white space around dots and at signs.
func visibleText(text string) string {
	text = strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case unicode.IsControl(r), unicode.Is(unicode.Cf, r):
			return -1
		}
		return r
	}, text)
	var b strings.Builder
	last := byte('.')
	for word := range strings.FieldsSeq(text) {
		if strings.IndexByte(".@", last) < 0 && strings.IndexByte(".@", word[0]) < 0 {
			b.WriteByte(' ')
		}
		b.WriteString(word)
		last = word[len(word)-1]
	}
	return b.String()
}

// isDomainRune reports whether r can be part of a domain.
func isDomainRune(r rune) bool {
	return r == '.' || r == '-' || r == '_' || (r >= '0' && r <= '9') || (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || r >= utf8.RuneSelf
}
