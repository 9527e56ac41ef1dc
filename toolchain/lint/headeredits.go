package lint

import (
	"regexp/syntax"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// The anchors of a pattern appear in its prefixes as characters that no header name contains.
const (
	beginAnchor = "\x00"
	endAnchor   = "\x01"
	// maxPrefixes limits the expansion of alternatives.
	maxPrefixes = 256
)

var (
	// foreignGroupReference matches references to groups in the syntax of other programs, and captures the number.
	foreignGroupReference = lazyregexp.New(`\$\{([1-9])\}|\$\(([1-9])\)|\\([1-9])`)
	// headerNamePattern matches a pattern that has no anchor, but starts with a header's name.
	headerNamePattern = lazyregexp.New(`^/([A-Z][\w-]*:|X-)`)
)

// checkHeaderEdits checks the entries of "header_edits".
func (c *settingChecker) checkHeaderEdits() {
	var listedTransports []string
	for _, e := range c.HeaderEdits {
		listedTransports = append(listedTransports, e.Transports...)
	}
	for i, e := range c.HeaderEdits {
		if c.analyze(e.If).IsFalse() {
			continue
		}
		path := entryPath("header_edits", i)
		c.checkPatterns(path+".match", e.Name, e.Match)
		c.checkTransportList(path, "header edit "+e.Name, e.Transports, listedTransports)
		// $$ is a literal dollar sign.
		text := strings.ReplaceAll(e.Text, "$$", " ")
		switch m := foreignGroupReference.FindStringSubmatch(text); {
		case m != nil:
			c.addDefect(path+".text", "header edit %s inserts %s literally; write $%s for the group", e.Name, m[0], m[1]+m[2]+m[3])
		case strings.Contains(text, "${"):
			c.addDefect(path+".text", `header edit %s inserts ${…} literally, because "text" expands only $1 to $9; `+
				`compute headers with headers_add in a policy rule, or write $$ for a dollar sign`, e.Name)
		}
	}
}

// checkPatterns adds a defect if no header can match all patterns of an edit.
func (c *settingChecker) checkPatterns(path, edit string, patterns []string) {
	positive := slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return strings.HasPrefix(p, "!") })
	allNameHeaders := allSatisfy(positive, headerNamePattern.MatchString)
	starts := make([][]string, len(positive))
	for i, p := range positive {
		source := p[1 : len(p)-1]
		if allNameHeaders {
			source = "^(?:" + source + ")"
		}
		tree, err := syntax.Parse(source, syntax.Perl)
		if err != nil {
			return // validation reports the error
		}
		starts[i], _ = literalPrefixes(tree)
		if allSatisfy(starts[i], isOnlyHeaderName) {
			c.addDefect(path, `header edit %s matches no header, because %s is compared with "Name: value"; write a colon in place of $`, edit, p)
			return
		}
		for k, other := range positive[:i] {
			if areExclusive(starts[k], starts[i]) {
				c.addDefect(path, "header edit %s does nothing, because one header must match all patterns, and none starts with both %s and %s; "+
					"write one pattern, as in /%s|%s/", edit, other, p, other[1:len(other)-1], p[1:len(p)-1])
				return
			}
		}
	}
}

// isOnlyHeaderName reports whether a prefix describes a whole header that has no colon.
func isOnlyHeaderName(prefix string) bool {
	return strings.HasPrefix(prefix, beginAnchor) && strings.HasSuffix(prefix, endAnchor) && !strings.Contains(prefix, ":")
}

// areExclusive reports whether no header starts both with one of the prefixes a and with one of b.
func areExclusive(a, b []string) bool {
	return allSatisfy(a, func(x string) bool {
		return allSatisfy(b, func(y string) bool {
			areAnchored := strings.HasPrefix(x, beginAnchor) && strings.HasPrefix(y, beginAnchor)
			x := strings.Trim(x, beginAnchor+endAnchor)
			y = strings.Trim(y, beginAnchor+endAnchor)
			return areAnchored && !strings.HasPrefix(x, y) && !strings.HasPrefix(y, x)
		})
	})
}

// literalPrefixes returns strings in lowercase, one of which starts every match of a regular expression. isWhole
// reports that they are the matches themselves.
func literalPrefixes(re *syntax.Regexp) (prefixes []string, isWhole bool) {
	switch re.Op {
	case syntax.OpEmptyMatch:
		return []string{""}, true
	case syntax.OpBeginText:
		return []string{beginAnchor}, true
	case syntax.OpEndText:
		return []string{endAnchor}, true
	case syntax.OpLiteral:
		return []string{strings.ToLower(string(re.Rune))}, true
	case syntax.OpCapture:
		return literalPrefixes(re.Sub[0])
	case syntax.OpAlternate:
		isWhole = true
		for _, sub := range re.Sub {
			more, whole := literalPrefixes(sub)
			prefixes = append(prefixes, more...)
			isWhole = isWhole && whole
		}
		return prefixes, isWhole
	case syntax.OpConcat:
		return concatPrefixes(re.Sub)
	}
	return []string{""}, false
}

// concatPrefixes implements literalPrefixes for a sequence.
func concatPrefixes(parts []*syntax.Regexp) (prefixes []string, isWhole bool) {
	prefixes = []string{""}
	for _, part := range parts {
		tails, whole := literalPrefixes(part)
		if len(prefixes)*len(tails) > maxPrefixes {
			return prefixes, false
		}
		var longer []string
		for _, head := range prefixes {
			for _, tail := range tails {
				longer = append(longer, head+tail)
			}
		}
		prefixes = longer
		if !whole {
			return prefixes, false
		}
	}
	return prefixes, true
}
