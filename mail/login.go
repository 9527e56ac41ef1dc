package mail

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// FoldLogin returns the canonical form for comparing user names. It normalizes them as LDAP does (RFC 4518,
// section 2) and folds addresses with Fold. "ＢＯＢ " and "bob@" are both "bob", as they are to the directory
// that authenticates them.
func FoldLogin(name string) string {
	name = CleanLogin(name)
	if strings.Contains(name, "@") {
		return Fold(name)
	}
	return name
}

// CleanLogin lowercases and normalizes a user name, and removes extra spaces, invisible characters and a
// trailing @. It does not convert the domain to ASCII.
func CleanLogin(name string) string {
	if isFolded(name) {
		return name
	}
	name = norm.NFKC.String(strings.ToLower(norm.NFKC.String(strings.Map(dropInvisible, name))))
	return strings.TrimSuffix(strings.Join(strings.Fields(name), " "), "@")
}

// RelayDomains returns the domains that unqualified user names may belong to: the relay's host name and,
// unless that is a top-level domain, its parent domain.
func RelayDomains(hostname string) []string {
	list := []string{Fold(hostname)}
	if _, parentDomain, _ := strings.Cut(list[0], "."); strings.Contains(parentDomain, ".") {
		list = append(list, parentDomain)
	}
	return list
}

// dropInvisible is a strings.Map function that removes invisible formatting characters.
func dropInvisible(r rune) rune {
	if (r > unicode.MaxASCII && unicode.In(r, unicode.Cf, unicode.Variation_Selector)) || r == '\u034f' {
		return -1
	}
	return r
}
