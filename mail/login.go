package mail

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// FoldLogin is the one form under which the names of logins are compared: that of an address,
// where it is one, and as directories compare texts (RFC 4518, section 2). So "ＢＯＢ " and "bob@"
// are bob, as they are to a directory that lets them in.
func FoldLogin(name string) string {
	name = CleanLogin(name)
	if strings.Contains(name, "@") {
		return Fold(name)
	}
	return name
}

// CleanLogin is a login's name in small letters, without blanks around it and what nobody sees.
// Its domain stays as it is written.
func CleanLogin(name string) string {
	if isFolded(name) {
		return name
	}
	name = norm.NFKC.String(strings.ToLower(norm.NFKC.String(strings.Map(visible, name))))
	return strings.TrimSuffix(strings.Join(strings.Fields(name), " "), "@")
}

// RelayDomains are those in which a relay's logins without a domain may be: its own name, and the domain
// above it.
func RelayDomains(hostname string) []string {
	list := []string{Fold(hostname)}
	if _, above, _ := strings.Cut(list[0], "."); strings.Contains(above, ".") {
		list = append(list, above)
	}
	return list
}

func visible(r rune) rune {
	if r > unicode.MaxASCII && unicode.In(r, unicode.Cf, unicode.Variation_Selector) || r == '\u034f' {
		return -1
	}
	return r
}
