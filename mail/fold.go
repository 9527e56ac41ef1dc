package mail

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"quorumta/internal/textutil"
)

// Fold returns the canonical form for comparing addresses and domains: "<Ann@Bücher.Example.>" becomes
// "ann@xn--bcher-kva.example", and "@corp.example" becomes the domain. It ignores case, the IDNA form and a
// trailing dot. The result is never used for delivery.
func Fold(text string) string {
	if isFolded(text) {
		return text
	}
	text = trimBrackets(text)
	at := strings.LastIndexByte(text, '@')
	domain := strings.ToLower(strings.TrimSuffix(text[at+1:], "."))
	if name, err := (Address{Domain: domain}).HostName(); err == nil && !textutil.IsASCII(domain) {
		domain = name
	}
	domain = norm.NFC.String(domain)
	if at <= 0 {
		return domain
	}
	return strings.ToLower(norm.NFC.String(text[:at])) + "@" + domain
}

// trimBrackets removes surrounding white space and angle brackets.
func trimBrackets(text string) string {
	text = strings.TrimSpace(text)
	if inner, ok := strings.CutPrefix(text, "<"); ok {
		text = strings.TrimSuffix(inner, ">")
	}
	return text
}

// isFolded is a fast check for plain lowercase ASCII that Fold would not change.
func isFolded(text string) bool {
	for i := range len(text) {
		switch c := text[i]; {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '-', c == '_', c == '+', c == '=': // unchanged in any position
		case c == '.' && i < len(text)-1, c == '@' && i > 0 && i < len(text)-1: // unchanged in this position
		default:
			return false
		}
	}
	return true
}

// SyntaxProblem returns the reason why text cannot be an address, domain or name, or "" if it is plausible.
func SyntaxProblem(text string) string {
	inside := trimBrackets(text)
	if strings.HasPrefix(inside, `"`) { // a quoted local-part
		if end := strings.LastIndex(inside, `"@`); end > 0 {
			inside = inside[end+2:]
		}
	}
	switch {
	case inside == "":
		return "it is empty"
	case strings.ContainsAny(inside, ",;"):
		return "it contains a comma or semicolon; list each entry separately"
	case strings.ContainsAny(inside, "\"<>") || strings.HasPrefix(inside, "'") || strings.ContainsFunc(inside, func(r rune) bool {
		return unicode.In(r, unicode.Pi, unicode.Pf) || r == '„' || r == '‚'
	}):
		return "it contains quotation marks or angle brackets"
	case strings.ContainsFunc(inside, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }):
		return "it contains whitespace or invisible characters"
	case strings.Count(inside, "@") > 1:
		return "it contains more than one @"
	}
	return ""
}
