package conditioncheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/parser"

	"quorumta/internal/system/textfile"
	"quorumta/mail"
)

// The functions of a test. equals stands for ==, != and in.
const (
	equals     = "=="
	startsWith = "startsWith"
	endsWith   = "endsWith"
	contains   = "contains"
	matches    = "matches"
)

// test compares an operand with a string literal.
type test struct {
	operand
	function, literal string
}

// listUse is a test of an operand against a named list.
type listUse struct {
	list    string
	operand operand
}

// summary is what the checks need to know about an expression.
type summary struct {
	source string
	tests  []test
	// patterns holds the literal regular expressions.
	patterns []string
	listUses []listUse
	// names lists the variables in the format of operand.name, and returned those whose text can be in the result.
	names, returned []string
	// contradictions holds warnings about comparisons that exclude each other.
	contradictions []string
}

// loops maps the variables of the enclosing macros to the lists that they range over.
type loops map[string]ast.Expr

// parse returns the syntax tree of an expression, with macros as ordinary calls. It reports false for a syntax error.
func parse(source string) (*ast.AST, bool) {
	p, err := parser.NewParser(parser.EnableIdentEscapeSyntax(true))
	if err != nil {
		panic(err) // the options are constant
	}
	tree, issues := p.Parse(common.NewTextSource(string(textfile.NormalizeUnquotedSpaces([]byte(source)))))
	return tree, len(issues.GetErrors()) == 0
}

// scan summarizes an expression.
func scan(source string) *summary {
	s := &summary{source: source}
	if tree, ok := parse(source); ok {
		s.walk(tree.Expr(), nil)
		s.returned = returnedNames(tree.Expr())
	}
	return s
}

// walk adds e and its subexpressions to the summary.
func (s *summary) walk(e ast.Expr, in loops) {
	if o := in.operand(e); o.name != "" {
		s.addName(o)
		return
	}
	for _, element := range e.AsList().Elements() {
		s.walk(element, in)
	}
	for _, entry := range e.AsMap().Entries() {
		s.walk(entry.AsMapEntry().Key(), in)
		s.walk(entry.AsMapEntry().Value(), in)
	}
	if e.Kind() == ast.SelectKind {
		s.walk(e.AsSelect().Operand(), in)
	}
	if e.Kind() != ast.CallKind {
		return
	}
	call := e.AsCall()
	args := operandsOf(call)
	switch function := call.FunctionName(); function {
	case operators.Exists, operators.All, operators.ExistsOne, operators.Filter, operators.Map:
		if len(args) > 2 {
			s.walk(args[0], in)
			inner := loops{}
			maps.Copy(inner, in)
			inner[args[1].AsIdent()] = args[0]
			in, args = inner, args[2:]
		}
	case operators.LogicalAnd, operators.LogicalOr:
		args = flatten(e, function)
		s.findContradiction(function, args, in)
	default:
		if len(args) >= 2 {
			s.addCall(function, args[0], args[1], in)
		}
	}
	for _, arg := range args {
		s.walk(arg, in)
	}
}

// addName records a variable.
func (s *summary) addName(o operand) {
	if !slices.Contains(s.names, o.name) {
		s.names = append(s.names, o.name)
	}
}

// addCall records the tests that a function makes of its first two operands.
func (s *summary) addCall(function string, left, right ast.Expr, in loops) {
	switch function {
	case operators.Equals, operators.NotEquals:
		s.addTests(in.operand(left), equals, in.literals(right))
		s.addTests(in.operand(right), equals, in.literals(left))
	case startsWith, endsWith, contains:
		s.addTests(in.operand(left), function, in.literals(right))
	case matches:
		s.addTests(in.operand(left), function, in.literals(right))
		s.patterns = append(s.patterns, in.literals(right)...)
	case "replaceMatches":
		s.patterns = append(s.patterns, in.literals(right)...)
	case operators.In:
		s.addMembership(left, right, in)
	}
}

// addMembership records "member in container".
func (s *summary) addMembership(member, container ast.Expr, in loops) {
	for _, element := range container.AsList().Elements() {
		s.addCall(operators.Equals, member, element, in)
	}
	name := in.operand(container).name
	if list, ok := strings.CutPrefix(name, "lists."); ok {
		s.listUses = append(s.listUses, listUse{list, in.operand(member)})
	}
	for _, key := range in.literals(member) {
		switch name {
		case "vars", "header":
			s.addName(operand{name: name + "." + key})
		case "dkim.domains", "site.hosts":
			s.addTests(operand{name: name + "[]"}, equals, []string{key})
		}
	}
}

// addTests records a test of o against each of the literals.
func (s *summary) addTests(o operand, function string, literals []string) {
	if o.name == "" && o.conversion == "" {
		return
	}
	for _, literal := range literals {
		s.tests = append(s.tests, test{o, function, literal})
	}
}

// findContradiction looks for a variable that must equal two values, or may differ from either.
func (s *summary) findContradiction(junction string, terms []ast.Expr, in loops) {
	comparison, format := operators.Equals, "%s is never both %q and %q; write %[1]s in [%[2]q, %[3]q]"
	if junction == operators.LogicalOr {
		comparison, format = operators.NotEquals, "%s always differs from either %q or %q; write !(%[1]s in [%[2]q, %[3]q])"
	}
	first := map[operand]string{}
	for _, term := range terms {
		args := term.AsCall().Args()
		if term.AsCall().FunctionName() != comparison {
			continue
		}
		o := in.operand(args[0])
		value, ok := stringLiteral(args[1])
		if !ok || o.name == "" || o.kind() == kindLogin { // an account can have several names
			continue
		}
		if other, seen := first[o]; seen && mail.Fold(other) != mail.Fold(value) {
			s.contradictions = append(s.contradictions, fmt.Sprintf(format, o, other, value))
			return
		}
		first[o] = value
	}
}

// operand describes e. The name is "" unless e is a variable, possibly with its case converted.
func (in loops) operand(e ast.Expr) operand {
	call := e.AsCall()
	switch function := call.FunctionName(); {
	case e.Kind() == ast.IdentKind:
		return in.identifier(e.AsIdent())
	case e.Kind() == ast.SelectKind:
		if o := in.operand(e.AsSelect().Operand()); o.name != "" {
			field := "." + e.AsSelect().FieldName()
			return operand{name: o.name + field, source: o.source + field}
		}
	case function == lowerASCII || function == upperASCII:
		o := in.operand(call.Target())
		if o.name == "" {
			o.source = "…"
		}
		o.conversion = function
		return o
	case function == "string" && len(call.Args()) == 1 && in.operand(call.Args()[0]).name == "client.ip":
		return operand{name: "string(client.ip)", source: "string(client.ip)"}
	case function == operators.Index:
		group := in.operand(call.Args()[0]).name
		if key, ok := stringLiteral(call.Args()[1]); ok && (group == "header" || group == "vars") {
			return operand{name: group + "." + key, source: fmt.Sprintf("%s[%q]", group, key)}
		}
	}
	return operand{}
}

// identifier describes a variable, or the element of a list that a macro's variable stands for.
func (in loops) identifier(name string) operand {
	list, isLoop := in[name]
	if !isLoop {
		name = strings.TrimPrefix(name, ".")
		return operand{name: name, source: name}
	}
	outer := maps.Clone(in)
	delete(outer, name)
	if o := outer.operand(list); o.name != "" {
		return operand{name: o.name + "[]", source: name}
	}
	return operand{}
}

// literals returns the value of a string literal, or those of a macro's variable that ranges over literals.
func (in loops) literals(e ast.Expr) (values []string) {
	candidates := []ast.Expr{e}
	if list, ok := in[e.AsIdent()]; ok {
		candidates = list.AsList().Elements()
	}
	for _, x := range candidates {
		if value, ok := stringLiteral(x); ok {
			values = append(values, value)
		}
	}
	return values
}

// stringLiteral returns the value of e if it is a string literal.
func stringLiteral(e ast.Expr) (string, bool) {
	value, ok := e.AsLiteral().(types.String)
	return string(value), ok
}

// operandsOf returns the arguments of a call, after its target if it has one.
func operandsOf(call ast.CallExpr) []ast.Expr {
	if call.IsMemberFunction() {
		return append([]ast.Expr{call.Target()}, call.Args()...)
	}
	return call.Args()
}

// flatten returns the terms that a chain of one operator joins.
func flatten(e ast.Expr, operator string) (terms []ast.Expr) {
	if e.AsCall().FunctionName() != operator {
		return []ast.Expr{e}
	}
	for _, arg := range e.AsCall().Args() {
		terms = append(terms, flatten(arg, operator)...)
	}
	return terms
}

// returnedNames returns the variables whose text can be part of the value of e.
func returnedNames(e ast.Expr) (names []string) {
	if o := loops(nil).operand(e); o.name != "" {
		return []string{o.name}
	}
	args := operandsOf(e.AsCall())
	switch e.AsCall().FunctionName() {
	case operators.Conditional:
		args = args[1:]
	case operators.Add, operators.Index, lowerASCII, upperASCII, "trim", "substring", "split", "replace", "replaceMatches":
	default:
		return nil
	}
	for _, arg := range args {
		names = append(names, returnedNames(arg)...)
	}
	return names
}
