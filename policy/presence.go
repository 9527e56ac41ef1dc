package policy

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// hasKeyFunction is the internal CEL function that replaces has(x.y). CEL itself tests a key by reading
// it, which always succeeds in maps whose missing keys read as "".
const hasKeyFunction = "@has"

// presenceFunction declares hasKeyFunction.
func presenceFunction() cel.EnvOption {
	return cel.Function(hasKeyFunction, cel.Overload("has_key", []*cel.Type{cel.DynType, cel.StringType}, cel.BoolType, cel.BinaryBinding(isPresent)))
}

// isPresent reports whether a map has the key, or an object has the field.
func isPresent(x, name ref.Val) ref.Val {
	switch x := x.(type) {
	case traits.Mapper:
		return x.Contains(name)
	case traits.FieldTester:
		return x.IsSet(name)
	}
	return types.False
}

// rewritePresenceTest replaces e with a call of hasKeyFunction if it is has(x.y).
func rewritePresenceTest(ctx *cel.OptimizerContext, e ast.Expr) {
	if s := e.AsSelect(); s.IsTestOnly() {
		e.SetKindCase(ctx.NewCall(hasKeyFunction, s.Operand(), ctx.NewLiteral(types.String(s.FieldName()))))
	}
}
