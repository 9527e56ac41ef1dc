package header

import (
	"regexp"
	"strings"
)

// The parts of addressList.
const (
	domainTokens  = `(?:h(?:\.h)*|l)`
	addressSpec   = `(?:[hwq]?\.)*[hwq]?@` + domainTokens
	phraseTokens  = `[hwq.]*`
	mailboxTokens = `(?:` + addressSpec + `|` + phraseTokens + `<(?:@` + domainTokens + `(?:,@` + domainTokens + `)*:)?` + addressSpec + `>)`
	groupTokens   = phraseTokens + `:` + mailboxTokens + `?(?:,` + mailboxTokens + `?)*`
)

// addressList matches the tokens of an address list, as addressTokens returns them. It allows the obsolete forms
// of RFC 5322, section 4.4, stray dots in a local-part, and a group without its final semicolon.
var addressList = regexp.MustCompile(`^(?:` + mailboxTokens + `?,|` + groupTokens + `;)*(?:` + mailboxTokens + `|` + groupTokens + `)?$`)

// missingLocalPart matches the tokens of an address that starts with its at sign, other than a source route.
var missingLocalPart = regexp.MustCompile(`(?:^|[,;:<])@[h.l]*(?:$|[>;]|,(?:$|[^@]))`)

// IsAddressList reports whether the value of an address field is well formed, and every address has a domain.
// An empty value is valid.
func IsAddressList(value string) bool {
	tokens := addressTokens(value)
	return addressList.MatchString(tokens) && !missingLocalPart.MatchString(tokens)
}

// hostLabel matches an atom that can be part of a domain.
var hostLabel = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]*$`)

// addressTokens returns one character for each token of value: h for a host label, w for any other atom, q for a
// quoted string, l for a domain literal, and a special character for itself. It omits comments and white space.
func addressTokens(value string) string {
	var tokens []byte
	for i := 0; i < len(value); i++ {
		switch c := value[i]; c {
		case ' ', '\t', '\r', '\n': // white space is not a token
		case '(':
			i = closingIndex(value, i, '(', ')')
		case '"', '[':
			token := byte('q')
			closer := c
			if c == '[' {
				token = 'l'
				closer = ']'
			}
			i = closingIndex(value, i, 0, closer)
			if i == len(value) {
				token = c // no list has this token
			}
			tokens = append(tokens, token)
		case '<', '>', '@', ',', ';', ':', '.', ')', ']':
			tokens = append(tokens, c)
		default:
			start := i
			for ; i < len(value) && strings.IndexByte(" \t\r\n()<>@,;:.\"[]", value[i]) < 0; i++ {
				if value[i] == '\\' && i+1 < len(value) {
					i++
				}
			}
			token := byte('w')
			if hostLabel.MatchString(value[start:i]) {
				token = 'h'
			}
			tokens = append(tokens, token)
			i -= 1
		}
	}
	return string(tokens)
}

// closingIndex returns the index of the character that closes the one at start, or len(value). opener is the
// character that starts a nested pair, or 0.
func closingIndex(value string, start int, opener, closer byte) int {
	depth := 1
	for i := start + 1; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == closer && depth == 1:
			return i
		case c == closer:
			depth--
		case c == opener && opener != 0:
			depth++
		}
	}
	return len(value)
}
