package spf

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// macroString is a parsed macro-string (RFC 7208, section 7.1).
type macroString []macroPiece

// macroPiece is a literal or, if letter is not 0, a macro.
type macroPiece struct {
	literal string
	// escaped is set if the literal comes from %%, %_ or %-.
	escaped bool

	letter     byte // lowercase
	url        bool // URL-escape the expansion
	keep       int  // number of rightmost parts to keep; 0 keeps all
	reversed   bool
	delimiters string
}

var (
	errMacro     = errors.New("invalid SPF macro")
	errCharacter = errors.New("invalid character in the SPF record")
	errDomain    = errors.New("invalid domain name")
)

// macroPattern matches the contents of %{…}.
var macroPattern = regexp.MustCompile(`^([slodiphcrtvSLODIPHCRTV])([0-9]*)([rR]?)([-.+,/_=]*)$`)

// explanationLetters are the macro letters allowed only in explanations.
const explanationLetters = "crt"

// parseMacroString parses a macro-string. An explanation may also contain spaces and explanationLetters.
func parseMacroString(s string, explanation bool) (macroString, error) {
	var t macroString
	for s != "" {
		at := strings.IndexByte(s, '%')
		if at < 0 {
			at = len(s)
		}
		if at > 0 {
			if strings.ContainsFunc(s[:at], func(r rune) bool { return r < ' ' || r >= 0x7f || (r == ' ' && !explanation) }) {
				return nil, errCharacter
			}
			t = append(t, macroPiece{literal: s[:at]})
			s = s[at:]
			continue
		}
		p, rest, err := parseMacro(s[1:])
		if err != nil || (strings.IndexByte(explanationLetters, p.letter) >= 0 && !explanation) {
			return nil, errMacro
		}
		t = append(t, p)
		s = rest
	}
	return t, nil
}

// parseMacro parses the macro or escape that follows a "%" and returns the remaining text.
func parseMacro(s string) (p macroPiece, rest string, err error) {
	if s == "" {
		return macroPiece{}, "", errMacro
	}
	switch s[0] {
	case '%':
		return macroPiece{literal: "%", escaped: true}, s[1:], nil
	case '_':
		return macroPiece{literal: " ", escaped: true}, s[1:], nil
	case '-':
		return macroPiece{literal: "%20", escaped: true}, s[1:], nil
	}
	inside, rest, ok := strings.Cut(s, "}")
	found := macroPattern.FindStringSubmatch(strings.TrimPrefix(inside, "{"))
	if !ok || s[0] != '{' || found == nil {
		return macroPiece{}, "", errMacro
	}
	// The submatches are the letter, the number of parts to keep, "r" and the delimiters. An uppercase letter requests
	// URL escaping.
	p = macroPiece{letter: found[1][0] | 0x20, reversed: found[3] != "", delimiters: found[4]}
	p.url = p.letter != found[1][0]
	if p.delimiters == "" {
		p.delimiters = "."
	}
	if found[2] != "" {
		p.keep, err = strconv.Atoi(found[2])
		if err != nil || p.keep == 0 {
			return macroPiece{}, "", errMacro
		}
	}
	return p, rest, nil
}

// topLabel matches a toplabel, which must not be all digits.
var topLabel = regexp.MustCompile(`^([0-9A-Za-z]*[A-Za-z][0-9A-Za-z]*|[0-9A-Za-z]+-[-0-9A-Za-z]*[0-9A-Za-z])$`)

// parseDomain parses a domain-spec, which must end in a macro or a top-level domain.
func parseDomain(s string) (macroString, error) {
	t, err := parseMacroString(s, false)
	if err != nil {
		return nil, err
	}
	if len(t) == 0 {
		return nil, errDomain
	}
	last := t[len(t)-1]
	if last.letter != 0 || last.escaped {
		return t, nil
	}
	name := strings.TrimSuffix(last.literal, ".")
	if _, top, ok := strings.CutLast(name, "."); !ok || !topLabel.MatchString(top) {
		return nil, errDomain
	}
	return t, nil
}

// expand returns the string with its macros expanded. value supplies the value of each macro letter.
func (m macroString) expand(value func(letter byte) string) string {
	var b strings.Builder
	for _, p := range m {
		if p.letter == 0 {
			b.WriteString(p.literal)
			continue
		}
		s := value(p.letter)
		if p.keep > 0 || p.reversed || p.delimiters != "." {
			parts := splitAny(s, p.delimiters)
			if p.reversed {
				slices.Reverse(parts)
			}
			if p.keep > 0 {
				parts = parts[max(0, len(parts)-p.keep):]
			}
			s = strings.Join(parts, ".")
		}
		if p.url {
			s = urlEscape(s)
		}
		b.WriteString(s)
	}
	return b.String()
}

// splitAny splits s at every occurrence of any of the delimiter characters.
func splitAny(s, delimiters string) []string {
	var parts []string
	for {
		at := strings.IndexAny(s, delimiters)
		if at < 0 {
			return append(parts, s)
		}
		parts = append(parts, s[:at])
		s = s[at+1:]
	}
}

// urlEscape percent-encodes all but the unreserved characters (RFC 3986, section 2.3).
func urlEscape(s string) string {
	var b strings.Builder
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', strings.IndexByte("-._~", c) >= 0:
			b.WriteByte(c)
		default:
			b.WriteByte('%')
			b.WriteByte("0123456789ABCDEF"[c>>4])
			b.WriteByte("0123456789ABCDEF"[c&15])
		}
	}
	return b.String()
}

// truncateName removes labels from the left until name fits in 253 characters (section 7.3).
func truncateName(name string) string {
	for len(strings.TrimSuffix(name, ".")) > 253 {
		_, rest, ok := strings.Cut(name, ".")
		if !ok {
			return name
		}
		name = rest
	}
	return name
}
