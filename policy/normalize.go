package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// foldFunction is the internal CEL function for mail.Fold. No expression can refer to it.
const foldFunction = "@fold"

// normalizer rewrites a checked expression so that ==, != and in treat all spellings of an address or domain
// as equal, as named lists do. Both operands pass through mail.Fold. It also makes has(x.y) agree with "y" in x.
type normalizer struct{}

// Optimize implements cel.ASTOptimizer. It rewrites comparisons of addresses, host names and logins to use their
// normalized forms, and prepares the keys of table lookups.
func (normalizer) Optimize(ctx *cel.OptimizerContext, a *ast.AST) *ast.AST {
	decodeTestedSubjects(ctx, a.Expr())
	ignoreHeloCase(ctx, a.Expr())
	ast.PostOrderVisit(a.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.CallKind {
			rewritePresenceTest(ctx, e)
			return
		}
		call := e.AsCall()
		if rewriteLookup(ctx, call) {
			rewriteLoginKeys(ctx, call.Args()[0])
			splitKeyList(ctx, a, e, func(e ast.Expr) bool {
				return needsLookup(e) || (e.Kind() == ast.IdentKind && e.AsIdent() == clientLoginsVariable)
			})
			return
		}
		if !slices.Contains([]string{operators.Equals, operators.NotEquals, operators.In}, call.FunctionName()) || len(call.Args()) != 2 {
			return
		}
		if rewriteLoginComparison(ctx, e) {
			return
		}
		left := call.Args()[0]
		right := call.Args()[1]
		if (!needsNormalizing(left) && !needsNormalizing(right)) ||
			(call.FunctionName() == operators.In && !needsNormalizing(right) && right.Kind() != ast.ListKind) {
			return // named lists normalize their keys themselves
		}
		normalizeOperand(ctx, left)
		normalizeOperand(ctx, right)
	}))
	return ctx.NewAST(a.Expr())
}

// needsNormalizing reports whether e is a variable that holds an address, a part of one, a host name or a
// login name, or a list of these.
func needsNormalizing(e ast.Expr) bool {
	if e.Kind() != ast.IdentKind {
		return false
	}
	name := e.AsIdent()
	return isWholeAddress(name) || strings.HasSuffix(name, ".domain") || strings.HasSuffix(name, ".local") ||
		slices.Contains([]string{
			"recipients", "domains", "site.hosts", "client.name", "client.helo", "client.login",
			"client.certificate", "message.application", "login", "hostname",
		}, name)
}

// senderKeyFunction is the internal CEL function that maps the null sender to its table key.
const senderKeyFunction = "@key"

// rewriteLookup reports whether call is a table lookup and, if so, rewrites it to look up the null sender as
// <>.
func rewriteLookup(ctx *cel.OptimizerContext, call ast.CallExpr) bool {
	switch {
	case len(call.Args()) == 0:
		return false
	case call.IsMemberFunction() && (call.FunctionName() == queryFind || call.FunctionName() == queryGet):
		rewriteNullKeys(ctx, call.Args()[0])
	case call.FunctionName() == operators.In && call.Args()[1].Kind() == ast.IdentKind && strings.HasPrefix(call.Args()[1].AsIdent(), "lookups."):
		rewriteNullKeys(ctx, call.Args()[0])
	default:
		return false
	}
	return true
}

// rewriteNullKeys wraps each address variable in a lookup key in senderKeyFunction.
func rewriteNullKeys(ctx *cel.OptimizerContext, e ast.Expr) {
	switch {
	case e.Kind() == ast.ListKind:
		for _, element := range e.AsList().Elements() {
			rewriteNullKeys(ctx, element)
		}
	case e.Kind() == ast.IdentKind && isWholeAddress(e.AsIdent()):
		taint.WrapInCall(ctx, senderKeyFunction, e)
	}
}

// addressKey returns the table key of an address: "<>" for the null sender, otherwise the address.
func addressKey(address string) string {
	if address == "" {
		return "<>"
	}
	return address
}

// normalizeOperand rewrites a string or a list of strings to pass through mail.Fold. Literals are folded at
// once.
func normalizeOperand(ctx *cel.OptimizerContext, e ast.Expr) {
	switch e.Kind() {
	case ast.LiteralKind:
		if text, ok := e.AsLiteral().(types.String); ok {
			e.SetKindCase(ctx.NewLiteral(types.String(mail.Fold(string(text)))))
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			normalizeOperand(ctx, element)
		}
	default:
		taint.WrapInCall(ctx, foldFunction, e)
	}
}

// normalizeComparisons applies normalizer to a checked expression.
func (s scope) normalizeComparisons(expr string, checked *cel.Ast) (*cel.Ast, error) {
	if !slices.ContainsFunc([]string{"==", "!=", "in", "lookups", "has", "helo", "header"}, func(word string) bool { return strings.Contains(expr, word) }) {
		return checked, nil
	}
	optimizer, err := cel.NewStaticOptimizer(normalizer{})
	if err != nil {
		return nil, CompileErrors{{Line: 1, Column: 1, Message: err.Error()}}
	}
	rewritten, issues := optimizer.Optimize(s.env, checked)
	if issues.Err() != nil {
		return nil, compileErrorsOf(expr, issues)
	}
	return rewritten, nil
}
