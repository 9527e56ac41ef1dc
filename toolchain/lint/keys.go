package lint

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/internal/lazyregexp"
	"quorumta/policy/table"
)

// isPlainASCII reports whether text has only tabs and printable ASCII characters other than quotation marks.
func isPlainASCII(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < ' ' && c != '\t') || c > '~' || c == '\'' || c == '"' || c == '`' {
			return false
		}
	}
	return true
}

// isInvisible reports whether an editor shows nothing for r.
func isInvisible(r rune) bool {
	return r != '\t' && unicode.In(r, unicode.Cf, unicode.Cc, unicode.Variation_Selector)
}

// isTypographicQuote reports whether r is a quotation mark that a word processor substitutes for a straight one.
func isTypographicQuote(r rune) bool {
	return r >= utf8.RuneSelf && unicode.Is(unicode.Quotation_Mark, r)
}

// firstInvisible returns the first invisible character in text, or 0. Persian and Indic scripts need the joiners
// between their letters (RFC 5892, appendix A.1).
func firstInvisible(text string) rune {
	previous := rune(0)
	for _, r := range text {
		joinsLetters := unicode.Is(unicode.Join_Control, r) && previous > unicode.MaxLatin1 && unicode.In(previous, unicode.L, unicode.M)
		if isInvisible(r) && !joinsLetters {
			return r
		}
		previous = r
	}
	return 0
}

// strayQuotes matches text that is enclosed in ASCII quotation marks, or has one in its domain or at only one end. A
// local part may contain apostrophes, or be a quoted string.
var strayQuotes = lazyregexp.New("^['`].*['`]$|@[^@]*['\"`][^@]*$|^[^\"]*\"$|^['`][^@]*\\.[^@]*$")

// typographyProblem describes what makes a key or an address differ from the one that it seems to be, or returns "". fold
// is the normalization with which it is compared.
func typographyProblem(text string, fold func(string) string) string {
	if isPlainASCII(text) {
		return ""
	}
	if r := firstInvisible(text); r != 0 && fold(text) != fold(strings.ReplaceAll(text, string(r), "")) {
		return fmt.Sprintf("contains the invisible character %U; type it again instead of pasting it", r)
	}
	if strings.ContainsFunc(text, isTypographicQuote) || strayQuotes.MatchString(text) {
		return "contains quotation marks, which count as part of it; remove them, and write any apostrophe as '"
	}
	return ""
}

// keyProblem explains why a key never matches, or returns "". fold is as for typographyProblem. u is nil for a table that
// nothing queries.
func keyProblem(key string, fold func(string) string, u *tableUsage) string {
	if u != nil && u.hasFreeText {
		return ""
	}
	if problem := typographyProblem(key, fold); problem != "" {
		return "this entry never matches, because its key " + problem
	}
	return ""
}

// numericWildcard matches an IPv4 network that is written with wildcards.
var numericWildcard = lazyregexp.New(`^\d+(\.\d+)*(\.\*)+$`)

// wildcardProblem explains why a normalized key with a wildcard never matches, or returns "".
func wildcardProblem(key string, isList bool) string {
	const prefix = "this entry never matches, because "
	switch {
	case strings.Contains(key, "@.") || strings.HasPrefix(key, "@*."):
		return prefix + "a wildcard for subdomains cannot follow @; write *.example.com, which also matches their addresses"
	case key == "*" || key[0] == '/' || !strings.Contains(key, "*"):
		return ""
	case numericWildcard.MatchString(key) && isList:
		return prefix + "a list has no networks; move it to the nets section, as in 192.0.2.0/24"
	case numericWildcard.MatchString(key):
		return prefix + "* is not a wildcard there; write a network as 192.0.2, or use a table with form: nets"
	case strings.HasSuffix(key, "@*") && isList:
		return prefix + "* is not a wildcard there; list only the local part, and test sender.local or rcpt.local"
	case strings.HasSuffix(key, "@*"):
		return prefix + "* is not a wildcard there; for a local part in any domain, write noreply@ and query the table with find"
	}
	return prefix + "* is a wildcard only at the start of a domain, as in *.example.com; for other patterns, use a table with form: patterns"
}

// shapeNames describes the shapes in warnings.
var shapeNames = map[table.Shapes]string{
	table.AddressShape: "a full address", table.NameShape: "a bare domain or name", table.AtDomainShape: "@domain",
	table.SubdomainsShape: ".domain", table.LocalAtShape: "local@", table.StarShape: "*",
}

// isReachable reports whether a query may try a normalized key. The null sender is left out.
func (u *tableUsage) isReachable(key string) bool {
	return u.triedShapes&table.ShapeOf(key) != 0 || key == "<>"
}

// listEntryProblem explains why no test of a list matches a normalized key, or returns "".
func listEntryProblem(list, key string, u *tableUsage) string {
	if u == nil || u.isOpaque {
		return ""
	}
	if problem := wildcardProblem(key, true); problem != "" || u.isReachable(key) {
		return problem
	}
	switch table.ShapeOf(key) {
	case table.StarShape:
		return "this entry never matches, because * is not a wildcard in a list; to match everything, remove the condition"
	case table.LocalAtShape:
		return "this entry never matches; list the local part without @, and test sender.local or rcpt.local"
	case table.AddressShape:
		return "this entry never matches, because the list is never tested against a whole address; list only the domain, or also test sender or rcpt in lists." + list
	}
	return "this entry never matches, because the list is tested only against whole addresses; write the full address, or for a domain also test sender.domain or rcpt.domain in lists." + list
}

// lookupKeyProblem explains why no query of a lookup table or alias file tries a normalized key, or returns "".
func lookupKeyProblem(key string, u *tableUsage) string {
	if u == nil || u.isOpaque {
		return ""
	}
	if problem := wildcardProblem(key, false); problem != "" || u.isReachable(key) {
		return problem
	}
	shape := table.ShapeOf(key)
	problem := "this entry never matches, because no query of the table tries " + shapeNames[shape] + " as a key; "
	switch {
	case u.findShapes&shape != 0:
		return problem + "query it with find instead of get"
	case u.hasFindList:
		return problem + "add that form to the lookup's find setting, or query the table with a whole address"
	case u.triedShapes&table.AddressShape == 0 && shape != table.SubdomainsShape && shape != table.StarShape:
		return problem + "write only the domain or name, or query the table with a whole address, as in find(rcpt)"
	}
	return problem + "write a full address, or @domain for all addresses of one domain"
}
