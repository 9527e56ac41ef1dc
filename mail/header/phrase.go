package header

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/mail"
)

// Named is an address with a name before it, if there is one (RFC 5322, section 3.4).
func Named(name string, a mail.Address) string {
	if name = Phrase(name); name == "" {
		return a.String()
	}
	return name + " <" + a.String() + ">"
}

// Phrase is a name as it stands before an address, in ASCII: as it is, in quotes, or in encoded
// words, in which no comma ends it (RFC 2047, section 5 (3)).
func Phrase(name string) string {
	name = strings.Join(strings.FieldsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
	switch {
	case !isASCII(name):
		return words(name, 0)
	case strings.ContainsAny(name, `()<>[]:;@\,."`) || strings.Contains(name, "=?"):
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
	}
	return name
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// addressed are the fields with addresses.
var addressed = map[string]bool{"from": true, "sender": true, "reply-to": true, "to": true, "cc": true, "bcc": true}

// HasAddresses reports whether a field of the name is a list of addresses, as From is.
func HasAddresses(name string) bool {
	return addressed[strings.TrimPrefix(strings.ToLower(name), "resent-")]
}

// EncodeNames is a list of addresses whose names are in ASCII.
func EncodeNames(value string) string {
	if isASCII(value) {
		return value
	}
	var b strings.Builder
	done := 0
	for _, m := range Mailboxes(value) {
		name, _, ok := strings.Cut(value[m.Start:m.AddrStart], "<")
		if !ok || isASCII(name) {
			continue
		}
		name = strings.TrimSpace(name)
		if quoted, ok := strings.CutPrefix(name, `"`); ok {
			name = strings.NewReplacer(`\\`, `\`, `\`, "").Replace(strings.TrimSuffix(quoted, `"`))
		}
		b.WriteString(value[done:m.Start] + Phrase(name) + " <")
		done = m.AddrStart
	}
	return b.String() + value[done:]
}
