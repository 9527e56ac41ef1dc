package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"

	"quorumta/internal/textfile"
)

// PartialEvaluator finds the possible results of expressions for a class of mail, of which only some variables are known.
// A part of an expression that uses another variable, or that fails, may have any result.
type PartialEvaluator struct {
	Env   *Env
	Input *Input
	// KnownVariables lists the variables whose values in Input hold for all of the mail, as in "sender.domain", and whole
	// groups, as in "client".
	KnownVariables []string
	// Precise also evaluates macros such as exists, and follows the branches of a condition with "?".
	Precise bool
	// Entries, if not nil, lets Text see through a lookup whose key is not known. It returns those of the table's
	// values that matter to the caller. key is the key's expression.
	Entries func(table, key string) []string
}

// configuredNames are the first parts of the names whose values do not depend on the mail.
var configuredNames = []string{"nets", "lists", "lookups", "env", "applications", "hostname", "hostnames", "zone"}

// EvalCondition reports whether a condition can be true, and whether it can be false.
func (p PartialEvaluator) EvalCondition(expr string) (canBeTrue, canBeFalse bool) {
	if strings.TrimSpace(expr) == "" {
		return true, false
	}
	tree, ok := p.parse(expr)
	if !ok {
		return true, true
	}
	return p.evalConditionNode(tree.Expr(), tree.SourceInfo())
}

// EvalText returns the distinct values that a string expression can have. complete is false if it can also have
// others. The empty expression has the value "".
func (p PartialEvaluator) EvalText(expr string) (values []string, complete bool) {
	if strings.TrimSpace(expr) == "" {
		return []string{""}, true
	}
	tree, ok := p.parse(expr)
	if !ok {
		return nil, false
	}
	values, complete = p.evalTextNode(tree.Expr(), tree.SourceInfo())
	slices.Sort(values)
	return slices.Compact(values), complete
}

// Determines reports whether a template, which may be nil, has the same value for all of the mail.
func (p PartialEvaluator) Determines(t *Template) bool {
	return t == nil || !slices.ContainsFunc(t.parts, func(x templatePart) bool {
		if x.source == "" {
			return false
		}
		tree, ok := p.parse(x.source)
		return !ok || !p.isKnown(tree.Expr())
	})
}

// parse returns the syntax tree of expr.
func (p PartialEvaluator) parse(expr string) (*ast.AST, bool) {
	if p.Precise {
		return p.Env.parse(syntaxKind, expr)
	}
	return p.Env.parse(macroKind, expr)
}

// parseWithMacros returns the syntax tree of an expression, and reports false for a syntax error.
func (e *Env) parseWithMacros(expr string) (*ast.AST, bool) {
	parsed, issues := e.conditions.env.Parse(string(textfile.NormalizeUnquotedSpaces([]byte(expr))))
	if issues.Err() != nil {
		return nil, false
	}
	return parsed.NativeRep(), true
}

// evalConditionNode implements Condition for a subtree. Both results are true if the value cannot be determined.
func (p PartialEvaluator) evalConditionNode(e ast.Expr, info *ast.SourceInfo) (canBeTrue, canBeFalse bool) {
	function := e.AsCall().FunctionName()
	args := e.AsCall().Args()
	switch function {
	case operators.LogicalNot:
		canBeFalse, canBeTrue = p.evalConditionNode(args[0], info)
		return canBeTrue, canBeFalse
	case operators.LogicalAnd, operators.LogicalOr:
		leftCanBeTrue, leftCanBeFalse := p.evalConditionNode(args[0], info)
		rightCanBeTrue, rightCanBeFalse := p.evalConditionNode(args[1], info)
		if function == operators.LogicalAnd {
			return leftCanBeTrue && rightCanBeTrue, leftCanBeFalse || rightCanBeFalse
		}
		return leftCanBeTrue || rightCanBeTrue, leftCanBeFalse && rightCanBeFalse
	case operators.Conditional:
		if p.Precise {
			takesThen, takesElse := p.evalConditionNode(args[0], info)
			thenCanBeTrue, thenCanBeFalse := p.evalConditionNode(args[1], info)
			elseCanBeTrue, elseCanBeFalse := p.evalConditionNode(args[2], info)
			return (takesThen && thenCanBeTrue) || (takesElse && elseCanBeTrue), (takesThen && thenCanBeFalse) || (takesElse && elseCanBeFalse)
		}
	}
	if !p.isKnown(e) {
		return true, true
	}
	if source, err := parser.Unparse(e, info, parser.EscapeIdentifiers(true)); err == nil {
		if c, err := p.Env.Condition(source, partialGroups...); err == nil {
			if matched, err := c.Eval(p.Input); err == nil {
				return matched, !matched
			}
		}
	}
	return true, true
}

// partialGroups are the groups of variables that can be known.
var partialGroups = []string{"client", "sender", "rcpt", "message", "from", "spf", "asked"}

// evalTextNode implements Text for a subtree. It returns the possible values of e, and whether there are no others.
func (p PartialEvaluator) evalTextNode(e ast.Expr, info *ast.SourceInfo) (values []string, complete bool) {
	if args := e.AsCall().Args(); e.AsCall().FunctionName() == operators.Conditional {
		canBeTrue, canBeFalse := p.evalConditionNode(args[0], info)
		complete = true
		for i, possible := range []bool{canBeTrue, canBeFalse} {
			if possible {
				branchValues, branchComplete := p.evalTextNode(args[1+i], info)
				values = append(values, branchValues...)
				complete = complete && branchComplete
			}
		}
		return values, complete
	}
	if source, err := parser.Unparse(e, info, parser.EscapeIdentifiers(true)); err == nil && p.isKnown(e) {
		if value, ok := p.evalKnownText(source); ok {
			return []string{value}, true
		}
	}
	if table := lookupTable(e); table != "" && p.Entries != nil {
		return p.lookupText(table, e.AsCall(), info)
	}
	return nil, false
}

// evalKnownText returns the value of an expression whose variables are known.
func (p PartialEvaluator) evalKnownText(source string) (value string, ok bool) {
	t, err := p.Env.Text(source, partialGroups...)
	if err == nil {
		value, err = t.Eval(p.Input)
	}
	return value, err == nil
}

// lookupText implements Text for a call of find or get whose key or default value is not known.
func (p PartialEvaluator) lookupText(table string, call ast.CallExpr, info *ast.SourceInfo) (values []string, complete bool) {
	args := call.Args()
	key, err := parser.Unparse(args[0], info, parser.EscapeIdentifiers(true))
	if err != nil {
		return nil, false
	}
	if p.isKnown(args[0]) {
		var value string
		value, complete = p.evalKnownText("lookups.`" + table + "`." + call.FunctionName() + "(" + key + ")")
		if value != "" {
			return []string{value}, true
		}
	} else {
		values = p.Entries(table, key)
	}
	if len(args) < 2 {
		return values, false
	}
	defaults, defaultsComplete := p.evalTextNode(args[1], info)
	return slices.Concat(values, defaults), complete && defaultsComplete
}

// lookupTable returns the name of the table if e calls find or get, and otherwise "".
func lookupTable(e ast.Expr) string {
	call := e.AsCall()
	if name := call.FunctionName(); (name != queryFind && name != queryGet) || !call.IsMemberFunction() || len(call.Args()) == 0 {
		return ""
	}
	if target := call.Target().AsSelect(); target.Operand().AsIdent() == "lookups" {
		return target.FieldName()
	}
	return ""
}

// ResultTables returns the names of the tables whose values a string expression can return unchanged.
func (e *Env) ResultTables(expr string) (names []string) {
	p := PartialEvaluator{Env: e, Input: &Input{Queries: NewOfflineCache()}, Entries: func(table, _ string) []string {
		names = append(names, table)
		return nil
	}}
	p.EvalText(expr)
	return names
}

// loopMacros are the macros whose first argument declares a variable.
var loopMacros = []string{operators.All, operators.Exists, operators.ExistsOne, operators.Map, operators.Filter}

// isKnown reports whether all variables in e are known.
func (p PartialEvaluator) isKnown(e ast.Expr) bool {
	var parts []ast.Expr
	switch e.Kind() {
	case ast.LiteralKind:
		return true
	case ast.IdentKind:
		return slices.Contains(configuredNames, e.AsIdent()) || slices.Contains(p.KnownVariables, e.AsIdent())
	case ast.SelectKind:
		operand := e.AsSelect().Operand()
		return slices.Contains(p.KnownVariables, operand.AsIdent()+"."+e.AsSelect().FieldName()) || p.isKnown(operand)
	case ast.CallKind:
		parts = slices.Clone(e.AsCall().Args())
		if e.AsCall().IsMemberFunction() {
			parts = append(parts, e.AsCall().Target())
		}
		if slices.Contains(loopMacros, e.AsCall().FunctionName()) && len(parts) > 0 {
			p.KnownVariables = append(slices.Clone(p.KnownVariables), parts[0].AsIdent()) // the loop variable is known if the list is
		}
	case ast.ListKind:
		parts = e.AsList().Elements()
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			parts = append(parts, entry.AsMapEntry().Key(), entry.AsMapEntry().Value())
		}
	default:
		return false
	}
	return !slices.ContainsFunc(parts, func(part ast.Expr) bool { return !p.isKnown(part) })
}
