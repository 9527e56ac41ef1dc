package policy

import (
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// splitKeyList rewrites "list in table" or "table.find(list)" as one lookup per key if the keys have different
// types or one of them is slow. Thus [client.ip, client.name] does not resolve the name of a client whose
// address is in the table. isSlow reports whether a key is slow.
func splitKeyList(ctx *cel.OptimizerContext, a *ast.AST, e ast.Expr, isSlow func(ast.Expr) bool) {
	call := e.AsCall()
	args := call.Args()
	if args[0].Kind() != ast.ListKind || args[0].AsList().Size() < 2 {
		return
	}
	elements := args[0].AsList().Elements()
	if a.GetType(args[0].ID()).IsExactType(types.NewListType(types.StringType)) && !slices.ContainsFunc(elements, isSlow) {
		return
	}
	last := len(elements) - 1
	if call.FunctionName() == operators.In {
		table := args[1].AsIdent()
		combined := ctx.NewCall(operators.In, elements[last], args[1])
		for _, key := range slices.Backward(elements[:last]) {
			combined = ctx.NewCall(operators.LogicalOr, ctx.NewCall(operators.In, key, ctx.NewIdent(table)), combined)
		}
		e.SetKindCase(combined)
		return
	}
	if call.Target().Kind() != ast.IdentKind {
		return
	}
	table := call.Target().AsIdent()
	// Each lookup is the default value of the one before it: table.find(a, table.find(b)).
	combined := ctx.NewMemberCall(call.FunctionName(), call.Target(), append([]ast.Expr{elements[last]}, args[1:]...)...)
	for _, key := range slices.Backward(elements[:last]) {
		combined = ctx.NewMemberCall(call.FunctionName(), ctx.NewIdent(table), key, combined)
	}
	e.SetKindCase(combined)
}
