package lint

import (
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"quorumta/internal/lazyregexp"
	"quorumta/policy"
)

var (
	// numericBackspace matches the escapes with which a backspace is written on purpose.
	numericBackspace = lazyregexp.New(`\\(x08|010|u0008)`)
	// delimitedPattern matches a pattern in the syntax of Postfix tables and Perl.
	delimitedPattern = lazyregexp.New(`^/(.+)/(i?)$`)
)

// hasBackspace reports whether a pattern in the expression source has a backspace that was meant as \b.
func hasBackspace(pattern, source string) bool {
	return strings.Contains(pattern, "\b") && !numericBackspace.MatchString(source)
}

// patternLiteral returns a pattern as a CEL string, which is raw if possible.
func patternLiteral(pattern string) string {
	if strings.Contains(pattern, `"`) || strings.ContainsFunc(pattern, unicode.IsControl) {
		return strconv.Quote(pattern)
	}
	return `r"` + pattern + `"`
}

// checkPattern finds a regular expression that needs characters which its operand never has.
func checkPattern(t literalTest) literalProblem {
	re, err := syntax.Parse(t.literal, syntax.Perl)
	if err != nil {
		return literalProblem{}
	}
	needs := func(r rune) bool { return !canMatchWithout(re, func(other rune) bool { return other == r }) }
	isName := t.isDomainName() || t.kind() == kindAddress || t.kind() == kindLocal || t.kind() == kindHelo || t.kind() == kindExtension
	ignoringCase := t.withLiteral("(?i)" + t.literal).String()
	switch m := delimitedPattern.FindStringSubmatch(t.literal); {
	case m != nil && (isName || strings.HasPrefix(m[1], "^") || strings.HasSuffix(m[1], "$")):
		return t.neverMatches("the slashes are part of the pattern", t.withLiteral("(?i)"+m[1]).String())
	case isName && strings.Contains(t.literal, `\\.`) && needs('\\'):
		return t.neverMatches("two backslashes in a raw string match a backslash", t.withLiteral(strings.ReplaceAll(t.literal, `\\`, `\`)).String())
	case t.kind() == kindDomain && needs('@'):
		return t.neverMatches("a domain has no @", literalTest{variableOperand(t.addressVariable()), policy.Matches, t.literal}.String())
	case t.kind() == kindExtension && needs('.'):
		return t.neverMatches("an extension has no dot", strings.TrimSuffix(t.source, "extension")+"name.matches("+patternLiteral("(?i)"+t.literal)+")")
	case t.isLowercase() && t.kind() != kindHelo && !canMatchWithout(re, isUpperASCII):
		return t.neverMatches(t.operand.String()+" is in lowercase", ignoringCase)
	}
	return literalProblem{}
}

// needsNonASCII reports whether a pattern matches no ASCII text.
func needsNonASCII(pattern string) bool {
	re, err := syntax.Parse(pattern, syntax.Perl)
	// A class such as [^ -~] looks for unencoded text on purpose.
	return err == nil && !canMatchWithout(re, isNonASCII) && !strings.Contains(pattern, "[^")
}

// canMatchWithout reports whether re can match a text that has none of the excluded characters.
func canMatchWithout(re *syntax.Regexp, excluded func(rune) bool) bool {
	can := func(sub *syntax.Regexp) bool { return canMatchWithout(sub, excluded) }
	switch re.Op {
	case syntax.OpLiteral:
		return !slices.ContainsFunc(re.Rune, func(r rune) bool {
			return excluded(r) && (re.Flags&syntax.FoldCase == 0 || excluded(unicode.SimpleFold(r)))
		})
	case syntax.OpCharClass:
		// The excluded characters are contiguous, so it is enough to test the ends of each range.
		return slices.ContainsFunc(re.Rune, func(r rune) bool { return !excluded(r) })
	case syntax.OpAlternate:
		return slices.ContainsFunc(re.Sub, can)
	case syntax.OpStar, syntax.OpQuest:
		return true
	case syntax.OpRepeat:
		return re.Min == 0 || can(re.Sub[0])
	}
	return allSatisfy(re.Sub, can)
}
