package lint

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/mail"
	"quorumta/policy"
)

// literalTest compares an operand with a string literal.
type literalTest struct {
	operand
	function, literal string
}

// newLiteralTest converts the result of an analysis.
func newLiteralTest(c policy.Comparison) literalTest {
	return literalTest{newOperand(c.Operand), c.Function, c.Literal}
}

// literalProblem explains why a test fails.
type literalProblem struct {
	reason string
	// correction is a test that works.
	correction string
}

// literalChecks each find one kind of mistake in a test that is not a regular expression, or return the zero
// problem. The first that finds one applies.
var literalChecks = []func(literalTest) literalProblem{
	checkExtension, checkFileName, checkIP, checkWildcard, checkAddressPart, checkSyntax, checkCase,
}

// literalProblems returns the tests whose literal does not fit their operand.
func (s analyzedExpression) literalProblems() (found []strict.Finding) {
	for _, pattern := range s.Patterns {
		if hasBackspace(pattern, s.source) {
			message := `"\b" is a backspace character, not a word boundary, unless the string is raw; write ` +
				patternLiteral(strings.ReplaceAll(pattern, "\b", `\b`))
			found = append(found, s.finding(pattern, message, s.HasNegation()))
		}
	}
	presentTests := map[string]bool{}
	for _, c := range s.Comparisons {
		presentTests[newLiteralTest(c).String()] = true
	}
	for _, c := range s.Comparisons {
		t := newLiteralTest(c)
		// A test is merely redundant if the expression also has the spelling that works.
		if p := s.check(t); p.reason != "" && !presentTests[p.correction] {
			found = append(found, s.finding(t.String(), p.reason+"; write "+p.correction, c.Negated))
		}
	}
	return found
}

// conflicts returns the comparisons that exclude each other.
func (s analyzedExpression) conflicts() (found []strict.Finding) {
	for _, c := range s.Conflicts {
		format := "%s is never both %q and %q; write %[1]s in [%[2]q, %[3]q]"
		if c.IsAlwaysTrue {
			format = "%s always differs from either %q or %q; write !(%[1]s in [%[2]q, %[3]q])"
		}
		message := fmt.Sprintf(format, newOperand(c.Operand), c.First, c.Second)
		found = append(found, s.finding(message, message, s.HasNegation()))
	}
	return found
}

// hasLiteralWith reports whether one of the expression's strings contains text.
func (s analyzedExpression) hasLiteralWith(text string) bool {
	return slices.ContainsFunc(s.Literals, func(literal string) bool { return strings.Contains(literal, text) })
}

// check returns the first problem of a test.
func (s analyzedExpression) check(t literalTest) literalProblem {
	checks := literalChecks
	if t.function == policy.Matches {
		checks = []func(literalTest) literalProblem{checkPattern}
	}
	for _, check := range checks {
		if p := check(t); p.reason != "" {
			return p
		}
	}
	return s.checkEncoding(t)
}

// String returns the test in the syntax of expressions.
func (t literalTest) String() string {
	list := strings.TrimSuffix(t.name, "[]")
	switch {
	case t.source == "" && t.function == policy.Equals:
		return fmt.Sprintf("%q in %s", t.literal, list)
	case t.source == "":
		t.source = "x"
		return fmt.Sprintf("%s.exists(x, %s)", list, t.String())
	case t.function == policy.Equals:
		return fmt.Sprintf("%s == %q", t.operand, t.literal)
	case t.function == policy.Matches:
		return fmt.Sprintf("%s.matches(%s)", t.operand, patternLiteral(t.literal))
	}
	return fmt.Sprintf("%s.%s(%q)", t.operand, t.function, t.literal)
}

// withLiteral returns the same test of another literal.
func (t literalTest) withLiteral(literal string) literalTest {
	return literalTest{t.operand, t.function, literal}
}

// neverMatches returns the problem of a test that cannot match.
func (t literalTest) neverMatches(reason, correction string) literalProblem {
	return literalProblem{fmt.Sprintf("%s never matches, because %s", t, reason), correction}
}

// variableOperand returns the operand for a variable.
func variableOperand(name string) operand { return operand{name: name, source: name} }

// checkExtension finds a file extension that is written with a dot or a wildcard.
func checkExtension(t literalTest) literalProblem {
	dot := strings.LastIndexByte(t.literal, '.')
	if t.kind() != kindExtension || dot < 0 || !hasWord(t.literal[dot:]) {
		return literalProblem{}
	}
	return t.neverMatches("an extension is what follows the last dot", t.withLiteral(strings.ToLower(t.literal[dot+1:])).String())
}

// checkFileName finds an attachment's name that is compared with a shell pattern.
func checkFileName(t literalTest) literalProblem {
	extension, ok := strings.CutPrefix(t.literal, "*.")
	if t.kind() != kindFileName || !ok || !hasWord(extension) || strings.ContainsAny(extension, ".*") {
		return literalProblem{}
	}
	return t.neverMatches("* is not a wildcard here", fmt.Sprintf("%sextension == %q", strings.TrimSuffix(t.source, "name"), strings.ToLower(extension)))
}

// checkIP finds a network where the text of an IP address is expected.
func checkIP(t literalTest) literalProblem {
	if _, err := netip.ParsePrefix(t.literal); t.kind() != kindIP || err != nil {
		return literalProblem{}
	}
	return t.neverMatches("it compares text", fmt.Sprintf("cidr(%q).containsIP(client.ip)", t.literal))
}

// checkWildcard finds a literal that is meant as a pattern.
func checkWildcard(t literalTest) literalProblem {
	if t.kind() == kindOther || !hasWord(t.literal) || (t.kind() == kindHelo && t.function != policy.Equals) {
		return literalProblem{}
	}
	pattern := t.literal
	isWild := func(part string) bool { return strings.HasPrefix(part, "*") || strings.HasSuffix(part, "*") }
	switch {
	case t.function == policy.Equals && strings.HasPrefix(pattern, ".") && (t.isDomainName() || t.kind() == kindHelo):
		return t.neverMatches("a leading dot covers subdomains only in a named list", wildcardCorrection(t.operand, "*"+pattern))
	case !strings.Contains(pattern, "*"):
		return literalProblem{}
	case t.kind() == kindAddress || t.kind() == kindLocal: // an asterisk is valid within a local part
		local, domain, _ := strings.Cut(pattern, "@")
		if !isWild(local) && !strings.Contains(domain, "*") {
			return literalProblem{}
		}
	}
	if t.function == policy.EndsWith || t.function == policy.Contains {
		pattern = "*" + strings.TrimPrefix(pattern, "*")
	}
	if t.function == policy.StartsWith || t.function == policy.Contains {
		pattern = strings.TrimSuffix(pattern, "*") + "*"
	}
	return t.neverMatches("* is not a wildcard here", wildcardCorrection(t.operand, pattern))
}

// wildcardCorrection returns a test of o that does what pattern would do if * were a wildcard.
func wildcardCorrection(o operand, pattern string) string {
	local, domain, isAddress := strings.Cut(pattern, "@")
	isPart := o.kind() == kindAddress || o.kind() == kindLocal || o.kind() == kindDomain
	switch {
	case isPart && isAddress && (local == "*" || local == ""):
		o = variableOperand(o.partVariable("domain"))
		pattern = domain
	case isPart && isAddress && (domain == "*" || domain == ""):
		o = variableOperand(o.partVariable("local"))
		pattern = local
	case isPart && isAddress:
		o = variableOperand(o.addressVariable())
	case o.kind() == kindAddress && strings.HasPrefix(pattern, "*."):
		o = variableOperand(o.partVariable("domain"))
	}
	pattern = strings.ToLower(pattern)
	if !strings.Contains(pattern, "*") {
		return literalTest{o, policy.Equals, pattern}.String()
	}
	if o.isDomainName() {
		pattern = toPunycode(pattern)
	}
	if !o.isLowercase() && o.kind() != kindIP && o.kind() != kindHelo {
		o.conversion = policy.LowerASCII
	}
	inner := strings.Trim(pattern, "*")
	switch {
	case strings.Contains(inner, "*"):
		return literalTest{o, policy.Matches, "^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$"}.String()
	case !strings.HasSuffix(pattern, "*"):
		return literalTest{o, policy.EndsWith, inner}.String()
	case !strings.HasPrefix(pattern, "*"):
		return literalTest{o, policy.StartsWith, inner}.String()
	}
	return literalTest{o, policy.Contains, inner}.String()
}

// checkAddressPart finds an address that is compared with a domain or a local part, or the reverse.
func checkAddressPart(t literalTest) literalProblem {
	text := strings.Trim(t.literal, "<> ")
	local, domain, hasAt := strings.Cut(text, "@")
	isPartial := !hasAt || local == "" || domain == ""
	if !hasWord(text) || strings.ContainsAny(text, ",; ") {
		return literalProblem{}
	}
	switch kind := t.kind(); {
	case kind == kindAddress && t.function == policy.Equals && isPartial:
		if !hasAt && (!strings.Contains(text, ".") || t.addressVariable() == "address") { // it may be unqualified
			return literalProblem{}
		}
		if strings.HasPrefix(text, ".") {
			text = "*" + text
		} else if !hasAt {
			text = "@" + text
		}
		return t.neverMatches(t.source+" is a whole address", wildcardCorrection(t.operand, text))
	case !hasAt:
	case kind == kindDomain && local == "" && t.function != policy.Equals: // == ignores a leading @
		return t.neverMatches("a domain has no @", domainAfterAt(t, strings.ToLower(domain)).String())
	case kind == kindDomain && local != "" && t.function == policy.Equals:
		return t.neverMatches("a domain has no @", wildcardCorrection(t.operand, text))
	case kind == kindLocal && local != "" && t.function == policy.Equals:
		return t.neverMatches("a local part ends before the @", wildcardCorrection(t.operand, text))
	}
	return literalProblem{}
}

// domainAfterAt returns the test that t means by searching a domain for "@" and text.
func domainAfterAt(t literalTest, text string) literalTest {
	if t.function == policy.EndsWith {
		return literalTest{t.operand, policy.Equals, text}
	}
	return literalTest{t.operand, policy.StartsWith, text}
}

// checkSyntax finds several values in one string, and characters that came with copied text.
func checkSyntax(t literalTest) literalProblem {
	isName := t.isDomainName() || t.kind() == kindAddress || t.kind() == kindExtension
	reason := mail.SyntaxProblem(t.literal)
	if !isName || t.function != policy.Equals || !hasWord(t.literal) || reason == "" || strings.HasPrefix(t.literal, "[") {
		return literalProblem{}
	}
	var values []string
	for _, value := range valuePattern.FindAllString(t.literal, -1) {
		if t.kind() != kindAddress || strings.Contains(value, "@") {
			values = append(values, value)
		}
	}
	switch {
	case len(values) == 1:
		return t.neverMatches(reason, t.withLiteral(values[0]).String())
	case len(values) == 0 || t.source == "":
		return t.neverMatches(reason, "one plain value in each string")
	}
	for i := range values {
		values[i] = strconv.Quote(values[i])
	}
	return t.neverMatches(reason, fmt.Sprintf("%s in [%s]", t.operand, strings.Join(values, ", ")))
}

// valuePattern matches an address, a domain or an extension within other text.
var valuePattern = lazyregexp.New(`[\pL\pN][\pL\pM\pN._+=@-]*`)

// checkCase finds a literal with letters in a case that the operand never has.
func checkCase(t literalTest) literalProblem {
	// cased is the part of the literal that is compared with lowercase text.
	cased := t.literal
	switch at := strings.LastIndexByte(t.literal, '@'); {
	case t.function == policy.Equals && t.isFolded(), t.kind() == kindHelo:
		return literalProblem{}
	case t.conversion == policy.UpperASCII && strings.ContainsFunc(t.literal, isLowerASCII):
		return t.neverMatches(t.operand.String()+" is in uppercase", t.withLiteral(strings.ToUpper(t.literal)).String())
	case t.isLowercase():
	case t.kind() == kindAddress && t.conversion == "" && (at >= 0 || t.function == policy.EndsWith):
		cased = t.literal[at+1:]
	default:
		return literalProblem{}
	}
	if !strings.ContainsFunc(cased, isUpperASCII) {
		return literalProblem{}
	}
	subject := t.operand.String()
	if !t.isLowercase() {
		subject = "the domain"
	}
	return t.neverMatches(subject+" is in lowercase", t.withLiteral(strings.TrimSuffix(t.literal, cased)+toLowerASCII(cased)).String())
}

// toLowerASCII converts the ASCII letters of text to lowercase, as lowerAscii does.
func toLowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if isUpperASCII(r) {
			return r - 'A' + 'a'
		}
		return r
	}, text)
}

// checkEncoding finds non-ASCII text that is compared with a value which is usually encoded.
func (s analyzedExpression) checkEncoding(t literalTest) literalProblem {
	text := t.literal
	if at := strings.LastIndexByte(text, '@'); t.kind() == kindAddress && (at >= 0 || t.function == policy.EndsWith) {
		text = text[at+1:]
	} else if !t.isDomainName() {
		return literalProblem{}
	}
	switch {
	case !strings.ContainsFunc(text, isNonASCII), t.function == policy.Matches && !needsNonASCII(t.literal):
	case t.function == policy.Equals && t.isFolded(), s.hasLiteralWith("xn--"):
		// The expression handles the encoded form too, or the comparison normalizes it.
	case t.function == policy.Matches:
		return literalProblem{t.String() + missesPunycodeMessage, `the labels in both forms, or put the domains in a named list, which matches either`}
	default:
		return literalProblem{t.String() + missesPunycodeMessage, t.String() + " || " + t.withLiteral(toPunycode(t.literal)).String()}
	}
	return literalProblem{}
}

// missesPunycodeMessage explains why a test for a domain in Unicode is incomplete.
const missesPunycodeMessage = " misses the Punycode form of the domain, which most clients send"
