package policy

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/mail"
)

// The functions of a Comparison. Equals stands for ==, != and in.
const (
	Equals     = "=="
	StartsWith = "startsWith"
	EndsWith   = "endsWith"
	Contains   = "contains"
	Matches    = "matches"
)

// The functions that change the case of an Operand.
const (
	LowerASCII = "lowerAscii"
	UpperASCII = "upperAscii"
)

// Operand is the side of a comparison that depends on the mail.
type Operand struct {
	// Name is the variable, or "" if the operand is computed. A header is "header." and its name as written. An element
	// of a list has the list's name and "[]".
	Name string
	// Source is how the expression refers to the variable. It is "" for an element of a list that "in" searches.
	Source string
	// Conversion is LowerASCII, UpperASCII or "".
	Conversion string
}

// Comparison applies a function to an operand and a string literal.
type Comparison struct {
	Operand           Operand
	Function, Literal string
	// Negated is set if a match can make the expression false.
	Negated bool
}

// Conflict is a variable that must equal two different values at once or, if IsAlwaysTrue, differ from either.
type Conflict struct {
	Operand       Operand
	First, Second string
	IsAlwaysTrue  bool
}

// TableUse is one key with which an expression queries a named list or a lookup table.
type TableUse struct {
	// Table is the qualified name, such as "lists.blocked".
	Table string
	// Key has no name if it is computed, or if the table is used in another way than by in, find or get.
	Key Operand
	// Exact is set for get, which tries no broader keys.
	Exact bool
	// HasDefault is set if a missing key yields a value that is neither "" nor the result of another lookup.
	HasDefault bool

	keyVariables []string
}

// KeyUses is like Analysis.Uses for the expression of the key.
func (u TableUse) KeyUses(names ...string) bool { return usesAny(u.keyVariables, names) }

// analysisBuilder adds what it finds in a syntax tree to an Analysis.
type analysisBuilder struct {
	*Analysis
	// loopRanges maps the variables of the enclosing macros to the lists that they range over.
	loopRanges map[string]ast.Expr
	negated    bool
	// inKey is set within the key of a call of find or get.
	inKey bool
}

// walk adds e and its subexpressions.
func (s analysisBuilder) walk(e ast.Expr) {
	if o := s.operand(e); o.Name != "" {
		s.addVariable(o.Name)
		if isTable(o.Name) {
			s.TableUses = append(s.TableUses, TableUse{Table: o.Name})
		}
		return
	}
	if text, ok := stringLiteral(e); ok {
		s.Literals = append(s.Literals, text)
	}
	for _, element := range e.AsList().Elements() {
		s.walk(element)
	}
	for _, entry := range e.AsMap().Entries() {
		s.walk(entry.AsMapEntry().Key())
		s.walk(entry.AsMapEntry().Value())
	}
	switch e.Kind() {
	case ast.SelectKind:
		s.walk(e.AsSelect().Operand())
	case ast.CallKind:
		s.walkCall(e)
	}
}

// walkCall implements walk for a function, an operator or a macro.
func (s analysisBuilder) walkCall(e ast.Expr) {
	args := operandsOf(e.AsCall())
	function := e.AsCall().FunctionName()
	if (function == operators.Equals || function == operators.In) && !s.negated {
		s.selectors = append(s.selectors, s.operand(args[0]).Name)
	}
	switch {
	// The arguments of a loop macro are the list, the loop variable and the body.
	case slices.Contains(loopMacros, function) && len(args) > 2:
		s.walk(args[0])
		inner := map[string]ast.Expr{}
		maps.Copy(inner, s.loopRanges)
		inner[args[1].AsIdent()] = args[0]
		s.loopRanges = inner
		args = args[2:]
	case function == operators.LogicalAnd || function == operators.LogicalOr:
		args = flattenTerms(e, function)
		s.findConflict(function, args)
	case function == operators.LogicalNot:
		s.negated = !s.negated
	case len(args) < 2:
	case function == operators.In && isTable(s.operand(args[1]).Name):
		s.addTableUses(TableUse{Table: s.operand(args[1]).Name}, args[0])
		args = args[:1]
	case (function == queryFind || function == queryGet) && isTable(s.operand(args[0]).Name):
		use := TableUse{Table: s.operand(args[0]).Name, Exact: function == queryGet}
		if len(args) > 2 {
			text, isLiteral := stringLiteral(args[2])
			use.HasDefault = lookupTable(args[2]) == "" && (!isLiteral || text != "")
		}
		s.addTableUses(use, args[1])
		keyWalker := s
		keyWalker.inKey = true
		keyWalker.walk(args[1])
		args = args[2:]
	default:
		s.addCall(function, args[0], args[1])
	}
	for _, arg := range args {
		s.walk(arg)
	}
}

// isTable reports whether a variable is a named list or a lookup table.
func isTable(name string) bool {
	return strings.HasPrefix(name, "lists.") || strings.HasPrefix(name, "lookups.")
}

// addVariable records a variable once.
func (s analysisBuilder) addVariable(name string) {
	if !slices.Contains(s.Variables, name) {
		s.Variables = append(s.Variables, name)
	}
	if !s.inKey && !slices.Contains(s.variablesOutsideKeys, name) {
		s.variablesOutsideKeys = append(s.variablesOutsideKeys, name)
	}
}

// addTableUses records a query for a key, or for each key in a list.
func (s analysisBuilder) addTableUses(use TableUse, key ast.Expr) {
	s.addVariable(use.Table)
	keys := key.AsList().Elements()
	if isListSum(key) {
		keys = key.AsCall().Args()
	} else if key.Kind() != ast.ListKind {
		inner := analysisBuilder{Analysis: &Analysis{}, loopRanges: s.loopRanges}
		inner.walk(key)
		use.Key = s.operand(key)
		use.keyVariables = inner.Variables
		s.TableUses = append(s.TableUses, use)
	}
	for _, one := range keys {
		s.addTableUses(use, one)
	}
}

// isListSum reports whether e appends lists, of which at least one is written out.
func isListSum(e ast.Expr) bool {
	return e.AsCall().FunctionName() == operators.Add && slices.ContainsFunc(e.AsCall().Args(), func(arg ast.Expr) bool {
		return arg.Kind() == ast.ListKind || isListSum(arg)
	})
}

// addCall records the comparisons that a function makes of its first two operands.
func (s analysisBuilder) addCall(function string, left, right ast.Expr) {
	switch function {
	case operators.Equals, operators.NotEquals:
		s.negated = s.negated != (function == operators.NotEquals)
		s.addComparisons(s.operand(left), Equals, s.literals(right))
		s.addComparisons(s.operand(right), Equals, s.literals(left))
	case StartsWith, EndsWith, Contains:
		s.addComparisons(s.operand(left), function, s.literals(right))
	case Matches:
		s.addComparisons(s.operand(left), function, s.literals(right))
		s.Patterns = append(s.Patterns, s.literals(right)...)
	case "replaceMatches":
		s.Patterns = append(s.Patterns, s.literals(right)...)
	case operators.In:
		s.addMembership(left, right)
	}
}

// addMembership records "member in container".
func (s analysisBuilder) addMembership(member, container ast.Expr) {
	for _, element := range container.AsList().Elements() {
		s.addCall(operators.Equals, member, element)
	}
	name := s.operand(container).Name
	for _, key := range s.literals(member) {
		switch name {
		case "vars", "header":
			s.addVariable(name + "." + key)
		case "dkim.domains", "site.hosts":
			s.addComparisons(Operand{Name: name + "[]"}, Equals, []string{key})
		}
	}
}

// addComparisons records a comparison of o with each of the literals.
func (s analysisBuilder) addComparisons(o Operand, function string, literals []string) {
	if o.Name == "" && o.Conversion == "" {
		return
	}
	for _, literal := range literals {
		s.Comparisons = append(s.Comparisons, Comparison{o, function, literal, s.negated})
	}
}

// findConflict looks for a Conflict among the terms that a logical operator joins.
func (s analysisBuilder) findConflict(operator string, terms []ast.Expr) {
	comparison := operators.Equals
	if operator == operators.LogicalOr {
		comparison = operators.NotEquals
	}
	first := map[Operand]string{}
	for _, term := range terms {
		if term.AsCall().FunctionName() != comparison {
			continue
		}
		args := term.AsCall().Args()
		o := s.operand(args[0])
		value, ok := stringLiteral(args[1])
		if !ok || o.Name == "" || o.Name == "client.login" { // an account can have several names
			continue
		}
		if other, seen := first[o]; seen && mail.Fold(other) != mail.Fold(value) {
			s.Conflicts = append(s.Conflicts, Conflict{o, other, value, operator == operators.LogicalOr})
			return
		}
		first[o] = value
	}
}

// operand describes e. The name is "" unless e is a variable, possibly with its case converted.
func (s analysisBuilder) operand(e ast.Expr) Operand {
	call := e.AsCall()
	switch function := call.FunctionName(); {
	case e.Kind() == ast.IdentKind:
		return s.identifier(e.AsIdent())
	case e.Kind() == ast.SelectKind:
		if o := s.operand(e.AsSelect().Operand()); o.Name != "" {
			field := "." + e.AsSelect().FieldName()
			return Operand{Name: o.Name + field, Source: o.Source + field}
		}
	case function == LowerASCII || function == UpperASCII:
		o := s.operand(call.Target())
		if o.Name == "" {
			o.Source = "…"
		}
		o.Conversion = function
		return o
	case function == "string" && len(call.Args()) == 1 && s.operand(call.Args()[0]).Name == "client.ip":
		return Operand{Name: "client.ip", Source: "string(client.ip)"}
	case function == operators.Index:
		group := s.operand(call.Args()[0]).Name
		if key, ok := stringLiteral(call.Args()[1]); ok && (group == "header" || group == "vars") {
			return Operand{Name: group + "." + key, Source: group + "[" + strconv.Quote(key) + "]"}
		}
	}
	return Operand{}
}

// identifier describes a variable, or the element of a list that a macro's variable stands for.
func (s analysisBuilder) identifier(name string) Operand {
	list, isLoop := s.loopRanges[name]
	if !isLoop {
		name = strings.TrimPrefix(name, ".")
		return Operand{Name: name, Source: name}
	}
	s.loopRanges = maps.Clone(s.loopRanges)
	delete(s.loopRanges, name)
	if o := s.operand(list); o.Name != "" {
		return Operand{Name: o.Name + "[]", Source: name}
	}
	return Operand{}
}

// literals returns the value of a string literal, or those of a macro's variable that ranges over literals.
func (s analysisBuilder) literals(e ast.Expr) (values []string) {
	candidates := []ast.Expr{e}
	if list, ok := s.loopRanges[e.AsIdent()]; ok {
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

// flattenTerms returns the terms that a chain of one operator joins.
func flattenTerms(e ast.Expr, operator string) (terms []ast.Expr) {
	if e.AsCall().FunctionName() != operator {
		return []ast.Expr{e}
	}
	for _, arg := range e.AsCall().Args() {
		terms = append(terms, flattenTerms(arg, operator)...)
	}
	return terms
}

// resultVariables returns the variables whose text can be part of the value of e.
func resultVariables(e ast.Expr) (names []string) {
	if o := (analysisBuilder{}).operand(e); o.Name != "" {
		return []string{o.Name}
	}
	args := operandsOf(e.AsCall())
	switch e.AsCall().FunctionName() {
	case operators.Conditional:
		args = args[1:]
	case operators.Add, operators.Index, LowerASCII, UpperASCII, "trim", "substring", "split", "replace", "replaceMatches":
	default:
		return nil
	}
	for _, arg := range args {
		names = append(names, resultVariables(arg)...)
	}
	return names
}
