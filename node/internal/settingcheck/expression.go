package settingcheck

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"

	"quorumta/internal/policy"
	"quorumta/internal/system/textfile"
)

// expression is the logical structure of a CEL expression.
type expression struct {
	// operator is a logical operator, which applies to operands, or "" for a test.
	operator string
	operands []*expression
	// text is the source in a normal form.
	text string
	// variables holds names such as "sender" and "rcpt.domain", and literals the strings in the expression.
	variables, literals []string
	// subject is the variable of a test that is true only if it equals one of the literals.
	subject string
	// compiled caches the test as a condition on a destination.
	compiled *policy.SiteCondition
}

// parse returns the structure of an expression. The empty expression is "true".
func (c *checker) parse(source string) *expression {
	if e := c.parsed[source]; e != nil {
		return e
	}
	e := &expression{text: "true"}
	if strings.TrimSpace(source) != "" {
		e = parseSource(source)
	}
	c.parsed[source] = e
	return e
}

// parseSource implements parse. It expands no macros, because they could not be turned into text again.
func parseSource(source string) *expression {
	unknown := &expression{text: source, variables: []string{"address", "rcpt", "lookups"}}
	p, err := parser.NewParser(parser.EnableIdentEscapeSyntax(true))
	if err != nil {
		return unknown
	}
	tree, issues := p.Parse(common.NewTextSource(string(textfile.NormalizeUnquotedSpaces([]byte(source)))))
	if len(issues.GetErrors()) > 0 {
		return unknown
	}
	return newExpression(tree.Expr(), tree.SourceInfo(), source)
}

// newExpression converts a part of the syntax tree of source.
func newExpression(node ast.Expr, info *ast.SourceInfo, source string) *expression {
	text, err := parser.Unparse(node, info, parser.EscapeIdentifiers(true))
	if err != nil {
		text = source
	}
	e := &expression{text: text}
	selected := map[int64]bool{}
	ast.PreOrderVisit(node, ast.NewExprVisitor(func(part ast.Expr) {
		if name := variableName(part); name != "" && !selected[part.ID()] {
			e.variables = append(e.variables, name)
			selected[part.AsSelect().Operand().ID()] = part.Kind() == ast.SelectKind
		}
		if literal, ok := stringLiteral(part); ok {
			e.literals = append(e.literals, literal)
		}
	}))
	switch function, args := node.AsCall().FunctionName(), node.AsCall().Args(); function {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		e.operator = function
		for _, arg := range args {
			e.operands = append(e.operands, newExpression(arg, info, source))
		}
	case operators.Equals:
		if _, ok := stringLiteral(args[1]); ok {
			e.subject = variableName(args[0])
		}
	case operators.In:
		isComputed := func(item ast.Expr) bool { _, ok := stringLiteral(item); return !ok }
		if args[1].Kind() == ast.ListKind && !slices.ContainsFunc(args[1].AsList().Elements(), isComputed) {
			e.subject = variableName(args[0])
		}
	}
	return e
}

// variableName returns the name of the variable that node consists of, or "".
func variableName(node ast.Expr) string {
	if node.Kind() != ast.SelectKind {
		return node.AsIdent()
	}
	if group := node.AsSelect().Operand().AsIdent(); group != "" {
		return group + "." + node.AsSelect().FieldName()
	}
	return ""
}

// stringLiteral returns the value of node if it is a string literal.
func stringLiteral(node ast.Expr) (value string, ok bool) {
	if node.Kind() == ast.LiteralKind {
		value, ok = node.AsLiteral().Value().(string)
	}
	return value, ok
}

// isAlwaysTrue reports whether e is a missing condition, or its equivalent.
func (e *expression) isAlwaysTrue() bool { return e.text == "true" }

// isPattern reports whether e applies a regular expression.
func (e *expression) isPattern() bool { return strings.Contains(e.text, "matches(") }

// uses reports whether e reads the variable name, or any variable of the group name.
func (e *expression) uses(name string) bool {
	return slices.ContainsFunc(e.variables, func(v string) bool { return v == name || strings.HasPrefix(v, name+".") })
}

// tests returns the operands of e that are not logical operations.
func (e *expression) tests() (all []*expression) {
	if e.operator == "" {
		return []*expression{e}
	}
	for _, operand := range e.operands {
		all = append(all, operand.tests()...)
	}
	return all
}

// truth is the result of a condition for a class of mail.
type truth int

const (
	never truth = iota
	// sometimes means that the result depends on the message, and unknown that it cannot be determined.
	sometimes
	unknown
	always
)

// truthOf converts a definite result.
func truthOf(matches bool) truth {
	if matches {
		return always
	}
	return never
}

// eval returns the result of e, given a function for the results of its tests.
func (e *expression) eval(test func(*expression) truth) truth {
	switch {
	case e.text == "true" || e.text == "false":
		return truthOf(e.text == "true")
	case e.operator == "":
		return test(e)
	}
	var results []truth
	for _, operand := range e.operands {
		results = append(results, operand.eval(test))
	}
	decisive := truthOf(e.operator == operators.LogicalOr)
	switch {
	case e.operator != operators.LogicalNot && slices.Contains(results, decisive):
		return decisive
	case slices.Contains(results, unknown):
		return unknown
	case slices.Contains(results, sometimes):
		return sometimes
	case e.operator == operators.LogicalNot:
		return truthOf(results[0] == never)
	}
	return results[0]
}

// evalTest evaluates a test that reads only inline lists and the given variables of a destination.
func (c *checker) evalTest(e *expression, facts *policy.SiteFacts, known ...string) truth {
	for _, name := range e.variables {
		list, isList := strings.CutPrefix(name, "lists.")
		isInline := isList && c.Lists[list] != nil && c.Lists[list].File == ""
		isLoopVariable := strings.Contains(e.text, "("+name+", ") && !strings.Contains(name, ".")
		if !isInline && !isLoopVariable && !slices.Contains(known, name) {
			return unknown
		}
	}
	if e.compiled == nil {
		compiled, err := c.Env().SiteCondition(e.text)
		if err != nil {
			return unknown
		}
		e.compiled = compiled
	}
	matches, err := e.compiled.Eval(facts)
	if err != nil {
		return unknown
	}
	return truthOf(matches)
}

// implies reports whether wide is known to be true whenever narrow is.
func (c *checker) implies(narrow, wide *expression) bool {
	impliesWide := func(e *expression) bool { return c.implies(e, wide) }
	isImplied := func(e *expression) bool { return c.implies(narrow, e) }
	switch {
	case wide.isAlwaysTrue() || narrow.text == wide.text:
		return true
	case wide.operator == operators.LogicalAnd:
		return every(wide.operands, isImplied)
	case narrow.operator == operators.LogicalOr:
		return every(narrow.operands, impliesWide)
	case wide.operator == operators.LogicalOr && slices.ContainsFunc(wide.operands, isImplied):
		return true
	case narrow.operator == operators.LogicalAnd:
		return slices.ContainsFunc(narrow.operands, impliesWide)
	case narrow.subject == "" || len(narrow.literals) == 0:
		return false
	case narrow.subject == wide.subject:
		return every(narrow.literals, func(value string) bool { return slices.Contains(wide.literals, value) })
	}
	return narrow.subject == "rcpt.domain" && every(narrow.literals, func(domain string) bool {
		facts := &policy.SiteFacts{Domain: strings.ToLower(domain)}
		return isASCII(domain) && wide.eval(func(e *expression) truth { return c.evalTest(e, facts, "rcpt.domain") }) == always
	})
}

// every reports whether f is true for all items.
func every[T any](items []T, f func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !f(item) })
}

// isASCII reports whether a domain is written as the node sees it.
func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= 0x80 })
}
