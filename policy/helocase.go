package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/policy/taint"
)

// The variable client.helo holds the name as the client has sent it, for headers and replies. Its tests are rewritten
// instead, so that they ignore case on both sides.

// lowerFunction is the internal CEL function for strings.ToLower. Unlike foldFunction, it suits parts of a name.
const lowerFunction = "@lower"

// ignoreCaseFlag makes a regular expression ignore case.
const ignoreCaseFlag = "(?i)"

// textTransforms are the methods that return their target, or parts of it, in another form.
var textTransforms = []string{"lowerAscii", "upperAscii", "trim", "substring", "charAt", "split", "join", "reverse", "replace", "replaceMatches"}

// heloTest is a test of the HELO name, or of a part of it.
type heloTest struct {
	// operands are compared as text. If pattern is not nil, it is a regular expression for the only operand.
	operands []ast.Expr
	pattern  ast.Expr
}

// ignoreHeloCase rewrites the tests of the HELO name in a checked expression.
func ignoreHeloCase(ctx *cel.OptimizerContext, e ast.Expr) {
	for _, test := range findHeloTests(e) {
		if test.pattern == nil {
			for _, operand := range test.operands {
				lowerOperand(ctx, operand)
			}
		} else if text, ok := test.pattern.AsLiteral().(types.String); ok {
			test.pattern.SetKindCase(ctx.NewLiteral(ignoreCaseFlag + text))
		} else {
			written := ctx.NewLiteral(types.True)
			written.SetKindCase(test.pattern)
			test.pattern.SetKindCase(ctx.NewCall(operators.Add, ctx.NewLiteral(types.String(ignoreCaseFlag)), written))
		}
	}
}

// lowerOperand rewrites a string, the elements of a list or the keys of a literal map to lowercase.
func lowerOperand(ctx *cel.OptimizerContext, e ast.Expr) {
	switch e.Kind() {
	case ast.LiteralKind:
		if text, ok := e.AsLiteral().(types.String); ok {
			e.SetKindCase(ctx.NewLiteral(types.String(strings.ToLower(string(text)))))
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			lowerOperand(ctx, element)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			lowerOperand(ctx, entry.AsMapEntry().Key())
		}
	default:
		taint.WrapInCall(ctx, lowerFunction, e)
	}
}

// heloFinder finds the tests of the HELO name in a parsed or checked expression.
type heloFinder struct {
	// loopVariables take parts of the name.
	loopVariables []string
}

// findHeloTests returns the tests that would depend on case, inner ones first. It omits the comparisons that normalizer
// folds, and lists and tables, which fold their keys themselves.
func findHeloTests(e ast.Expr) (tests []heloTest) {
	var h heloFinder
	ast.PreOrderVisit(e, ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.ComprehensionKind && h.yieldsHelo(x.AsComprehension().IterRange()) {
			h.loopVariables = append(h.loopVariables, x.AsComprehension().IterVar())
		}
	}))
	ast.PostOrderVisit(e, ast.NewExprVisitor(func(x ast.Expr) {
		if test := h.asTest(x.AsCall()); slices.ContainsFunc(test.operands, h.yieldsHelo) {
			tests = append(tests, test)
		}
	}))
	return tests
}

// asTest returns the operands of a call that compares text, or the zero value. It omits the comparisons that already
// ignore case, because one of their operands is normalized.
func (h *heloFinder) asTest(call ast.CallExpr) heloTest {
	args := call.Args()
	if call.IsMemberFunction() {
		args = append([]ast.Expr{call.Target()}, args...)
	}
	if len(args) < 2 {
		return heloTest{}
	}
	isFolded := func(e ast.Expr) bool { return needsNormalizing(e) || isHelo(e) }
	isCaseSensitive := false
	switch call.FunctionName() {
	case "matches":
		return heloTest{operands: args[:1], pattern: args[1]}
	case "startsWith", "endsWith", "contains", "indexOf", "lastIndexOf":
		isCaseSensitive = true
	case operators.Equals, operators.NotEquals:
		isCaseSensitive = !isFolded(args[0]) && !isFolded(args[1])
	case operators.Index:
		isCaseSensitive = args[0].Kind() == ast.MapKind
	case operators.In:
		isLiteralList := args[1].Kind() == ast.ListKind
		isComputed := args[1].Kind() == ast.MapKind || args[1].AsCall().FunctionName() == "split" || args[1].AsCall().FunctionName() == operators.Add
		isCaseSensitive = isComputed || (isLiteralList && !isFolded(args[0]))
	}
	if !isCaseSensitive {
		return heloTest{}
	}
	return heloTest{operands: args[:2]}
}

// yieldsHelo reports whether the value of e contains text from the HELO name.
func (h *heloFinder) yieldsHelo(e ast.Expr) bool {
	call := e.AsCall()
	switch name := call.FunctionName(); {
	case isHelo(e):
		return true
	case e.Kind() == ast.IdentKind:
		return slices.Contains(h.loopVariables, e.AsIdent())
	case e.Kind() == ast.ListKind:
		return slices.ContainsFunc(e.AsList().Elements(), h.yieldsHelo)
	case name == operators.Conditional:
		return slices.ContainsFunc(call.Args()[1:], h.yieldsHelo)
	case name == operators.Add, name == "string":
		return slices.ContainsFunc(call.Args(), h.yieldsHelo)
	case name == operators.Index:
		return h.yieldsHelo(call.Args()[0])
	case call.IsMemberFunction() && slices.Contains(textTransforms, name):
		return h.yieldsHelo(call.Target())
	}
	return false
}

// isHelo reports whether a parsed or checked expression is the variable client.helo.
func isHelo(e ast.Expr) bool { return e.AsIdent() == "client.helo" || memberOf(e, "client") == "helo" }
