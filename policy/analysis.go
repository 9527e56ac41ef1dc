package policy

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"

	"quorumta/internal/textfile"
)

// Analyzer describes the valid expressions of one configuration, and parses each only once. Its results depend on no
// table file. Neither it nor its results are safe for concurrent use.
type Analyzer struct {
	env      *Env
	bySource map[string]*Analysis
}

// NewAnalyzer returns an Analyzer for expressions that have been compiled in e.
func (e *Env) NewAnalyzer() *Analyzer { return &Analyzer{env: e, bySource: map[string]*Analysis{}} }

// Analysis describes an expression, or one of the terms that &&, || and ! combine in it.
type Analysis struct {
	// Text is the source in a canonical form.
	Text string
	// Variables lists the names that the expression reads, in the format of Operand.Name.
	Variables []string
	// ResultVariables lists the variables whose text can be part of the expression's value.
	ResultVariables []string
	// ResultTable is the qualified name of a lookup table if the expression is a call of its find or get.
	ResultTable string
	// Literals lists the string literals, and Patterns those that are regular expressions.
	Literals, Patterns []string
	Comparisons        []Comparison
	Conflicts          []Conflict
	TableUses          []TableUse

	env *Env
	// variablesOutsideKeys lists the Variables that are used elsewhere than in the key of a call of find or get.
	variablesOutsideKeys []string
	// selectors lists the variables on the left of == or in, unless that test is negated.
	selectors []string
	// operand is set if the expression is only a variable.
	operand Operand
	// operator is the logical operator that joins terms, or "" for a test.
	operator string
	terms    []*Analysis
	// set, if not nil, holds the values of one variable for which a test is true.
	set *valueSet
	// cachedAssumptions caches the result of assumptions, and compiled the test as a condition on a destination.
	cachedAssumptions []assumption
	siteCondition     *SiteCondition
	isCompiled        bool
	// applicationTest caches the compiled test for evalApplication.
	applicationTest *Condition
}

// Analyze describes an expression. The empty expression is "true".
func (z *Analyzer) Analyze(source string) *Analysis {
	if a := z.bySource[source]; a != nil {
		return a
	}
	a := &Analysis{Text: "true", env: z.env}
	if strings.TrimSpace(source) != "" {
		a.Text = source
		if tree, ok := z.env.parse(syntaxKind, source); ok {
			a = z.describe(tree.Expr(), tree.SourceInfo(), source)
		}
	}
	z.bySource[source] = a
	return a
}

// AnalyzeTemplate describes the expressions in a template.
func (z *Analyzer) AnalyzeTemplate(text string) (all []*Analysis) {
	for _, source := range TemplateExpressions(text) {
		all = append(all, z.Analyze(source))
	}
	return all
}

// parseWithoutMacros returns the syntax tree of an expression, in which macros are ordinary calls. Unlike an expanded
// macro, they can be turned into source text again. It reports false for a syntax error.
func parseWithoutMacros(source string) (*ast.AST, bool) {
	p, err := parser.NewParser(parser.EnableIdentEscapeSyntax(true))
	if err != nil {
		panic(err) // the options are constant
	}
	tree, issues := p.Parse(common.NewTextSource(string(textfile.NormalizeUnquotedSpaces([]byte(source)))))
	return tree, len(issues.GetErrors()) == 0
}

// LookupCall is an expression that only calls find or get on a lookup table.
type LookupCall struct {
	// Table is the table's name, and Key the canonical text of the key's expression.
	Table, Key string
	// HasDefault is set if the call has a second argument. Default is its value if it is a string literal.
	HasDefault bool
	Default    string
}

// ParseLookupCall parses an expression, and reports whether it is a LookupCall.
func ParseLookupCall(source string) (call LookupCall, ok bool) {
	tree, ok := parseWithoutMacros(source)
	if !ok || lookupTable(tree.Expr()) == "" {
		return LookupCall{}, false
	}
	args := tree.Expr().AsCall().Args()
	call = LookupCall{Table: lookupTable(tree.Expr()), Key: canonicalText(args[0], tree.SourceInfo(), source), HasDefault: len(args) > 1}
	if call.HasDefault {
		call.Default, _ = stringLiteral(args[1])
	}
	return call, true
}

// describe analyzes a part of the syntax tree of source.
func (z *Analyzer) describe(e ast.Expr, info *ast.SourceInfo, source string) *Analysis {
	a := &Analysis{Text: canonicalText(e, info, source), env: z.env, ResultVariables: resultVariables(e), operand: analysisBuilder{}.operand(e)}
	analysisBuilder{Analysis: a}.walk(e)
	if table := lookupTable(e); table != "" {
		a.ResultTable = "lookups." + table
	}
	function := e.AsCall().FunctionName()
	args := e.AsCall().Args()
	switch function {
	case operators.LogicalAnd, operators.LogicalOr:
		a.operator = function
		for _, term := range flattenTerms(e, function) {
			a.terms = append(a.terms, z.describe(term, info, source))
		}
	case operators.LogicalNot:
		a.operator = function
		a.terms = []*Analysis{z.describe(args[0], info, source)}
	case operators.NotEquals:
		equal := ast.NewExprFactory().NewCall(e.ID(), operators.Equals, args...)
		a.operator = operators.LogicalNot
		a.terms = []*Analysis{z.describe(equal, info, source)}
	default:
		a.set = z.env.valueSetOf(e)
	}
	return a
}

// canonicalText returns the text of a part of the syntax tree of source. Equal texts have equal values.
func canonicalText(e ast.Expr, info *ast.SourceInfo, source string) string {
	text, err := parser.Unparse(e, info, parser.EscapeIdentifiers(true))
	if err != nil {
		return fmt.Sprintf("%s (part %d, %s)", source, e.ID(), e.AsCall().FunctionName())
	}
	return text
}

// Uses reports whether the expression reads any of the named variables, or a variable in any of the named groups.
func (a *Analysis) Uses(names ...string) bool { return usesAny(a.Variables, names) }

// UsesOutsideKeys is like Uses, but ignores the keys that are passed to find and get.
func (a *Analysis) UsesOutsideKeys(names ...string) bool {
	return usesAny(a.variablesOutsideKeys, names)
}

// SelectsBy reports whether a condition tests a variable with == or in, and negates none of its tests.
func (a *Analysis) SelectsBy(variable string) bool {
	return slices.Contains(a.selectors, variable) && !a.HasNegation()
}

// usesAny reports whether one of the variables is in names, or is a field or an element of one that is.
func usesAny(variables, names []string) bool {
	for _, variable := range variables {
		for _, name := range names {
			if rest, ok := strings.CutPrefix(variable, name); ok && (rest == "" || rest[0] == '.' || rest[0] == '[') {
				return true
			}
		}
	}
	return false
}

// UsesOnly reports whether all variables of the expression are among the named variables and groups.
func (a *Analysis) UsesOnly(names ...string) bool {
	for i := range a.Variables {
		if !usesAny(a.Variables[i:i+1], names) {
			return false
		}
	}
	return true
}

// AsKey describes the use of the expression's value as the key of an unnamed table.
func (a *Analysis) AsKey() TableUse { return TableUse{Key: a.operand, keyVariables: a.Variables} }

// Tests returns the terms of a condition that are not logical operations. x != y is the negation of the test x == y.
func (a *Analysis) Tests() (all []*Analysis) {
	if a.operator == "" {
		return []*Analysis{a}
	}
	for _, term := range a.terms {
		all = append(all, term.Tests()...)
	}
	return all
}

// HasNegation reports whether a condition negates any of its tests.
func (a *Analysis) HasNegation() bool {
	return a.operator == operators.LogicalNot || slices.ContainsFunc(a.terms, (*Analysis).HasNegation)
}

// Truth is the result of a condition for a class of mail.
type Truth int

// The values of Truth. Sometimes means that the result depends on the message, and Unknown that it cannot be determined.
const (
	Never Truth = iota
	Sometimes
	Unknown
	Always
)

// truthOf converts a definite result.
func truthOf(matches bool) Truth {
	if matches {
		return Always
	}
	return Never
}

// Eval returns the result of a condition, given a function for the results of its tests.
func (a *Analysis) Eval(test func(*Analysis) Truth) Truth {
	switch {
	case a.Text == "true" || a.Text == "false":
		return truthOf(a.Text == "true")
	case a.operator == "":
		return test(a)
	case a.operator == operators.LogicalNot:
		result := a.terms[0].Eval(test)
		if result == Never || result == Always {
			return truthOf(result == Never)
		}
		return result
	}
	// One true term decides an ||, and one false term decides an &&. Otherwise Unknown outranks Sometimes.
	decisive := truthOf(a.operator == operators.LogicalOr)
	result := truthOf(decisive == Never)
	for _, term := range a.terms {
		switch next := term.Eval(test); {
		case next == decisive:
			return decisive
		case next == Unknown, next == Sometimes && result != Unknown:
			result = next
		}
	}
	return result
}

// IsTrue reports whether a condition is missing, or is true whatever the results of its tests are.
func (a *Analysis) IsTrue() bool { return a.Eval(unknownTest) == Always }

// IsFalse reports whether a condition has been turned off, as by "false" or "false && …".
func (a *Analysis) IsFalse() bool { return a.Eval(unknownTest) == Never }

func unknownTest(*Analysis) Truth { return Unknown }

// EvalSite evaluates a test that reads only inline lists and the known variables of a destination. The result for any
// other test is Unknown. The test is compiled on first use and cached in a.
func (a *Analysis) EvalSite(input *SiteInput, known ...string) Truth {
	for _, name := range a.Variables {
		_, isInline := a.env.inlineList(name)
		if !isInline && !slices.Contains(known, strings.TrimSuffix(name, "[]")) {
			return Unknown
		}
	}
	if !a.isCompiled {
		a.siteCondition, _ = a.env.SiteCondition(a.Text) // a test of another scope leaves it nil
		a.isCompiled = true
	}
	if a.siteCondition == nil || a.siteCondition.condition.program.hasLookups {
		return Unknown
	}
	matches, err := a.siteCondition.Eval(input)
	if err != nil {
		return Unknown
	}
	return truthOf(matches)
}
