package taint

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// Internal functions and variables. No expression can refer to them, because @ is not valid in an identifier.
const (
	markFunction        = "@mark"
	markAddressFunction = "@mark_address"
	unmarkFunction      = "@plain"
	// MarkedDataVariable and MarkedVarsVariable are rcpt.data and vars with their taint markers.
	MarkedDataVariable = "@data"
	MarkedVarsVariable = "@vars"
)

// VarsVariable is the name of the map of variables that rules have set.
const VarsVariable = "vars"

// Optimizer rewrites a checked expression to mark variables wherever they become part of the result. Variables
// that are only compared, searched or counted are left alone.
type Optimizer struct {
	// IsAddress reports whether the named variable holds a complete mail address.
	IsAddress func(name string) bool
}

// Optimize implements cel.ASTOptimizer.
func (m Optimizer) Optimize(ctx *cel.OptimizerContext, a *ast.AST) *ast.AST {
	w := markingWalker{m, ctx}
	w.markValue(a.Expr(), nil)
	return ctx.NewAST(a.Expr())
}

type markingWalker struct {
	Optimizer
	ctx *cel.OptimizerContext
}

// markValue rewrites an expression that becomes part of the result. localNames lists the variables of the enclosing
// macros, whose values are already marked.
func (w markingWalker) markValue(e ast.Expr, localNames []string) {
	switch e.Kind() {
	case ast.LiteralKind: // written by the administrator, so trusted
	case ast.IdentKind:
		w.markVariable(e, localNames)
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			w.markValue(element, localNames)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.unmarkLocals(entry.AsMapEntry().Key(), localNames)
			w.markValue(entry.AsMapEntry().Value(), localNames)
		}
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		inner := append(slices.Clone(localNames), c.IterVar(), c.AccuVar())
		if c.HasIterVar2() {
			inner = append(inner, c.IterVar2())
		}
		w.markValue(c.IterRange(), localNames)
		w.markValue(c.AccuInit(), localNames)
		w.unmarkLocals(c.LoopCondition(), inner)
		w.markValue(c.LoopStep(), inner)
		w.markValue(c.Result(), inner)
	case ast.CallKind:
		w.markCall(e, localNames)
	case ast.SelectKind:
		if IsVars(e.AsSelect().Operand(), localNames) && !e.AsSelect().IsTestOnly() {
			e.AsSelect().Operand().SetKindCase(w.ctx.NewIdent(MarkedVarsVariable))
			return
		}
		w.markWhole(e, localNames)
	default:
		w.markWhole(e, localNames)
	}
}

// IsVars reports whether e refers to vars, and not to a macro variable of that name.
func IsVars(e ast.Expr, localNames []string) bool {
	return e.Kind() == ast.IdentKind && e.AsIdent() == VarsVariable && !slices.Contains(localNames, VarsVariable)
}

// markVariable marks the value of a variable, unless it is trusted or already marked.
func (w markingWalker) markVariable(e ast.Expr, localNames []string) {
	name := e.AsIdent()
	switch {
	case slices.Contains(localNames, name): // already marked
	case name == "hostname" || name == "zone" || strings.HasPrefix(name, "env."): // set by the administrator
	case name == "rcpt.data":
		e.SetKindCase(w.ctx.NewIdent(MarkedDataVariable))
	case w.IsAddress(name):
		WrapInCall(w.ctx, markAddressFunction, e)
	default:
		WrapInCall(w.ctx, markFunction, e)
	}
}

// propagatedArgs maps a function to the operands whose characters appear in its result. The target of a method
// is operand 0.
var propagatedArgs = map[string][]int{
	operators.Add: {0, 1}, operators.Conditional: {1, 2}, operators.Index: {0},
	"join": {0, 1}, "lowerAscii": {0}, "upperAscii": {0}, "reverse": {0}, "substring": {0}, "charAt": {0},
	"format": {0, 1}, "strings.quote": {0}, "replace": {0, 2}, replaceMatchesFunction: {0, 2}, "split": {0}, "trim": {0},
	"find": {2}, "get": {2},
	"policy_service": {}, // trusted like the administrator
}

// markerAware lists the functions that need their @ variant: those that search their target, and so must
// ignore markers, and table lookups, which mark their own results.
var markerAware = []string{"replace", replaceMatchesFunction, "split", "trim", "find", "get"}

// markCall rewrites a call that becomes part of the result. If the function is not in propagatedArgs, its
// whole result is marked.
func (w markingWalker) markCall(e ast.Expr, localNames []string) {
	call := e.AsCall()
	propagated, ok := propagatedArgs[call.FunctionName()]
	if !ok {
		w.markWhole(e, localNames)
		return
	}
	args := call.Args()
	if call.IsMemberFunction() {
		args = append([]ast.Expr{call.Target()}, args...)
	}
	if call.FunctionName() == operators.Index && IsVars(args[0], localNames) {
		args[0].SetKindCase(w.ctx.NewIdent(MarkedVarsVariable))
		w.unmarkLocals(args[1], localNames)
		return
	}
	if call.FunctionName() == operators.Index && args[0].Kind() == ast.IdentKind && !slices.Contains(localNames, args[0].AsIdent()) {
		w.markWhole(e, localNames) // a header field
		return
	}
	for i, arg := range args {
		if slices.Contains(propagated, i) {
			w.markValue(arg, localNames)
		} else {
			w.unmarkLocals(arg, localNames)
		}
	}
	// The variant of the function that handles markers has an @ before its name.
	if slices.Contains(markerAware, call.FunctionName()) {
		e.SetKindCase(w.ctx.NewCall("@"+call.FunctionName(), args...))
	}
}

// markWhole marks the entire result of e, for cases in which trusted and untrusted parts cannot be
// distinguished.
func (w markingWalker) markWhole(e ast.Expr, localNames []string) {
	w.unmarkLocals(e, localNames)
	WrapInCall(w.ctx, markFunction, e)
}

// unmarkLocals rewrites an expression that only inspects values to see the macro variables without markers.
func (w markingWalker) unmarkLocals(e ast.Expr, localNames []string) {
	if len(localNames) == 0 {
		return
	}
	switch e.Kind() {
	case ast.IdentKind:
		if slices.Contains(localNames, e.AsIdent()) {
			WrapInCall(w.ctx, unmarkFunction, e)
		}
	case ast.SelectKind:
		w.unmarkLocals(e.AsSelect().Operand(), localNames)
	case ast.CallKind:
		if e.AsCall().IsMemberFunction() {
			w.unmarkLocals(e.AsCall().Target(), localNames)
		}
		for _, arg := range e.AsCall().Args() {
			w.unmarkLocals(arg, localNames)
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			w.unmarkLocals(element, localNames)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.unmarkLocals(entry.AsMapEntry().Key(), localNames)
			w.unmarkLocals(entry.AsMapEntry().Value(), localNames)
		}
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		w.unmarkLocals(c.IterRange(), localNames)
		w.unmarkLocals(c.AccuInit(), localNames)
		inner := slices.DeleteFunc(slices.Clone(localNames), func(name string) bool {
			return name == c.IterVar() || name == c.AccuVar() || (c.HasIterVar2() && name == c.IterVar2())
		})
		w.unmarkLocals(c.LoopCondition(), inner)
		w.unmarkLocals(c.LoopStep(), inner)
		w.unmarkLocals(c.Result(), inner)
	}
}

// WrapInCall replaces e in place with the call function(e).
func WrapInCall(ctx *cel.OptimizerContext, function string, e ast.Expr) {
	inner := ctx.NewLiteral(types.True)
	inner.SetKindCase(e)
	e.SetKindCase(ctx.NewCall(function, inner))
}

// DeclareStringMapper declares a CEL function that applies f to a string, or to each string in a list. name must start with
// @.
func DeclareStringMapper(name string, f func(string) string) cel.EnvOption {
	t := cel.TypeParamType("T")
	return cel.Function(name, cel.Overload(name[1:], []*cel.Type{t}, t, cel.UnaryBinding(func(v ref.Val) ref.Val { return mapStrings(v, f) })))
}

// Declarations declares the variables and functions that rewritten expressions use.
func Declarations() []cel.EnvOption {
	text := cel.StringType
	number := cel.IntType
	return []cel.EnvOption{
		cel.Variable(MarkedDataVariable, text), cel.Variable(MarkedVarsVariable, cel.MapType(text, text)),
		DeclareStringMapper(markFunction, Mark), DeclareStringMapper(markAddressFunction, MarkAddress), DeclareStringMapper(unmarkFunction, Unmark),
		cel.Function("@trim", cel.Overload("trim_marked", []*cel.Type{text}, text, cel.UnaryBinding(trimMarked))),
		cel.Function("@replace",
			cel.Overload("replace_marked", []*cel.Type{text, text, text}, text, cel.FunctionBinding(replaceMarked)),
			cel.Overload("replace_marked_n", []*cel.Type{text, text, text, number}, text, cel.FunctionBinding(replaceMarked))),
		cel.Function("@split",
			cel.Overload("split_marked", []*cel.Type{text, text}, cel.ListType(text), cel.FunctionBinding(splitMarked)),
			cel.Overload("split_marked_n", []*cel.Type{text, text, number}, cel.ListType(text), cel.FunctionBinding(splitMarked))),
	}
}

// mapStrings applies f to a string, or recursively to the elements of a list. A map is an error.
func mapStrings(v ref.Val, f func(string) string) ref.Val {
	switch v := v.(type) {
	case types.String:
		return types.String(f(string(v)))
	case traits.Mapper:
		return types.NewErr("a map cannot be used as part of a string")
	case traits.Lister:
		var list []ref.Val
		for it := v.Iterator(); it.HasNext() == types.True; {
			list = append(list, mapStrings(it.Next(), f))
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list)
	}
	return v
}

func trimMarked(v ref.Val) ref.Val { return types.String(trimSpace(string(v.(types.String)))) }

// optionalLimit returns the integer args[i], or -1 (no limit) if it is absent.
func optionalLimit(args []ref.Val, i int) int {
	if len(args) > i {
		return int(args[i].(types.Int))
	}
	return -1
}

func replaceMarked(args ...ref.Val) ref.Val {
	text := func(i int) string { return string(args[i].(types.String)) }
	return types.String(replaceText(text(0), text(1), text(2), optionalLimit(args, 3)))
}

func splitMarked(args ...ref.Val) ref.Val {
	parts := splitText(string(args[0].(types.String)), string(args[1].(types.String)), optionalLimit(args, 2))
	return types.NewStringList(types.DefaultTypeAdapter, parts)
}
