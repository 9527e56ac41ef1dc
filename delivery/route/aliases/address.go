package aliases

import (
	"errors"
	"strings"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// parseAddress parses an address in header syntax (RFC 5322, section 3.4). The domain or the local-part may be
// missing.
func parseAddress(s string) (mail.Address, error) {
	spec := addrSpec(s)
	if spec == "" {
		return mail.Address{}, errors.New("expected an address")
	}
	at := lastAt(spec)
	switch {
	case at < 0:
		return parseLocalPart(spec)
	case at == 0:
		a, err := taint.ParseAddress("x" + spec)
		return mail.Address{Domain: a.Domain}, err
	}
	return taint.ParseAddress(spec)
}

// parseLocalPart parses an address that has no domain.
func parseLocalPart(local string) (mail.Address, error) {
	a, err := taint.ParseAddress(local + "@unqualified.invalid")
	if err == nil && a.Local == "" {
		err = errors.New("the local part of the address is empty")
	}
	return mail.Address{Local: a.Local}, err
}

// addrSpec strips comments and the display name from an address. Inner white space is kept so that a bare
// personal name fails to parse later.
func addrSpec(s string) string {
	var b strings.Builder
	depth := 0
	quoted := false
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '\\' && i+1 < len(s):
			if depth == 0 {
				b.WriteString(s[i : i+2])
			}
			i++
			continue
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted: // parentheses and brackets are literal inside quotes
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
			continue
		case c == '<' && depth == 0:
			b.Reset() // the preceding text was a display name
			continue
		case c == '>' && depth == 0:
			return strings.TrimSpace(b.String())
		}
		if depth == 0 {
			b.WriteByte(c)
		}
	}
	return strings.TrimSpace(b.String())
}

// lastAt returns the index of the last unquoted @, or -1.
func lastAt(spec string) int {
	quoted := false
	at := -1
	for i := 0; i < len(spec); i++ {
		switch c := spec[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case c == '@' && !quoted:
			at = i
		}
	}
	return at
}
