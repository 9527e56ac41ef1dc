package header

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/mail"
	"quorumta/mail/encoded"
)

// Domains are those of the authors in the value of a From, in ASCII: of all that mail programs
// show as an author's address, however it is written. "" stands for one whose domain cannot be
// read. There is none where nothing looks like an address with a domain.
func Domains(value string) iter.Seq[string] {
	return func(yield func(string) bool) {
		boxes := Mailboxes(value)
		if len(boxes) == 0 { // programs show what there is
			for domain := range shown(value) {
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
			for domain := range shown(bare(value[box.AddrStart:box.AddrEnd], " ")) {
				if !yield(domain) {
					return
				}
			}
		}
	}
}

// shown are the domains behind each @ of a text, as people see it.
func shown(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		text = encoded.Words(text)
		if !utf8.ValidString(text) {
			text = encoded.Text("iso-8859-1", text)
		}
		_, text, more := strings.Cut(plain(text), "@")
		for more {
			text = strings.TrimPrefix(text, "[")
			end := strings.IndexFunc(text, func(r rune) bool { return !inDomain(r) })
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

// plain is a text without what cannot be seen, and without white space around dots and at
// signs.
func plain(text string) string {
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

// inDomain reports whether a domain can have the character.
func inDomain(r rune) bool {
	return r == '.' || r == '-' || r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= utf8.RuneSelf
}
