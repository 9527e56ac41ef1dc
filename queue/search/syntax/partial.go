package syntax

import (
	"strings"
	"unicode"

	"golang.org/x/net/idna"
)

// MayBePartial reports whether t can be a part of a name. Exclusions, numbers and whole addresses cannot.
func (t Term) MayBePartial() bool {
	_, domain, _ := strings.Cut(t.Text, "@")
	isName := t.Kind == Text || t.Kind == To || t.Kind == From || t.Kind == Address || t.Kind == DomainOrHost
	return isName && !t.Negated && len(t.Text) > 1 && !strings.Contains(domain, ".") && strings.ContainsFunc(t.Text, unicode.IsLetter)
}

// IsPartOf reports whether name contains t in any letter case. Unless t has a dot or an @, accents and punctuation
// are ignored too.
func (t Term) IsPartOf(name string) bool {
	if t.Kind != Text && strings.ContainsAny(t.Text, ".@") {
		return strings.Contains(strings.ToLower(name), t.Text)
	}
	return strings.Contains(normalizeWithoutSpaces(name), normalizeWithoutSpaces(t.Text))
}

// normalizeWithoutSpaces returns the Normalize form of an address or other name, without spaces.
func normalizeWithoutSpaces(name string) string {
	if strings.Contains(name, "xn--") {
		name, _ = idna.ToUnicode(strings.ReplaceAll(name, "@", ".")) // an invalid label stays as it is
	}
	return strings.ReplaceAll(Normalize(name), " ", "")
}
