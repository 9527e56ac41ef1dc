package strict

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/lazyregexp"
)

// Word processors and web pages replace quotes and hyphens with characters that mean nothing to YAML.
const (
	quotesHint = `replace the typographic quotes with plain ones (" or ')`
	dashHint   = `replace the typographic dash with a hyphen (-), which starts a list entry`
)

var (
	// dashMarker matches a typographic dash in the place of a list entry's hyphen.
	dashMarker = lazyregexp.New(`^\s*(?:- +)*([‐‑‒–—−])\s`)
	// openingQuote matches a typographic quote at the start of a key or value.
	openingQuote = lazyregexp.New(`(?:^\s*|[:\-,]\s+|[\[{,]\s*)([“”„‘’‚«»])`)
	// closingQuote matches a typographic quote that ends a value which starts with a plain one.
	closingQuote = lazyregexp.New(`(?:"[^"]*([“”])|'[^']*([‘’]))\s*(?:[,\]}]|$)`)
	// literalText matches quoted strings and comments, in which any character is allowed.
	literalText = lazyregexp.New(`"(?:[^"\\]|\\.)*"|'[^']*'|(?:^|\s)#.*`)
)

// findTypographicCharacter detects a typographic dash or quote near the error. blamedLine is the zero-based line at
// which another diagnosis has located it.
func (s *syntaxDiagnoser) findTypographicCharacter(blamedLine int) (SyntaxError, bool) {
	for _, n := range []int{s.previousLine(s.errorLine), blamedLine, s.errorLine} {
		if n < 0 {
			continue
		}
		if m := dashMarker.FindStringSubmatchIndex(s.lines[n]); m != nil {
			return syntaxErrorAt(n, m[2], "the line starts with "+s.lines[n][m[2]:m[3]], dashHint)
		}
	}
	for _, n := range []int{blamedLine, s.errorLine} {
		// Mask quoted strings and comments, in which any character is allowed.
		line := literalText.ReplaceAllStringFunc(s.lines[n], func(text string) string { return strings.Repeat("x", len(text)) })
		for _, pattern := range []*lazyregexp.Regexp{openingQuote, closingQuote} {
			if m := pattern.FindStringSubmatchIndex(line); m != nil {
				// Only one of the first and last groups has matched. The indexes of the other are -1.
				start := max(m[2], m[len(m)-2])
				end := max(m[3], m[len(m)-1])
				return syntaxErrorAt(n, start, line[start:end]+" is not a quotation mark in YAML", quotesHint)
			}
		}
	}
	return SyntaxError{}, false
}

// recordTypographyHint records the hint for errors at n or its direct children, if they start with typographic punctuation.
func (d *Decoder) recordTypographyHint(n *yaml.Node) {
	for _, x := range append([]*yaml.Node{n}, n.Content...) {
		// Only unquoted scalars that start with a non-ASCII character are of interest.
		if x.Kind != yaml.ScalarNode || x.Style != 0 || x.Value == "" || x.Value[0] < 0x80 {
			continue
		}
		if d.typographyHints == nil {
			d.typographyHints = map[Position]string{}
		}
		if dashMarker.MatchString(x.Value) {
			d.typographyHints[d.PositionOf(x)] = dashHint
		} else if m := openingQuote.FindStringIndex(x.Value); m != nil && m[0] == 0 {
			d.typographyHints[d.PositionOf(x)] = quotesHint
		}
	}
}
