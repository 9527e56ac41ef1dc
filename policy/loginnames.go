package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"quorumta/mail"
)

// An account may have several names, such as bob and bob@corp.example if the authentication backend ignores
// the domain. client.login must match whichever name an operator writes, so comparisons and table lookups are
// rewritten to use all of them. These two identifiers are internal: no expression can refer to them.
const (
	clientLoginsVariable = "@client.logins"
	isLoginFunction      = "@is_login"
)

// loginOptions declares the variable and the function that rewritten client.login comparisons use.
func loginOptions() []cel.EnvOption {
	return []cel.EnvOption{
		cel.Variable(clientLoginsVariable, cel.ListType(cel.StringType)),
		cel.Function(isLoginFunction,
			cel.Overload("is_login", []*cel.Type{cel.ListType(cel.StringType), cel.DynType}, cel.BoolType, cel.BinaryBinding(anyLogin))),
	}
}

// logins returns all names of the client's account.
func (f *Input) logins() []string {
	if len(f.Logins) == 0 {
		return []string{f.Login}
	}
	return f.Logins
}

// anyLogin reports whether one of names equals other or, if other is a container, is in it.
func anyLogin(names, other ref.Val) ref.Val {
	for it := names.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		name := it.Next()
		if text, ok := name.(types.String); ok {
			name = types.String(mail.Fold(string(text)))
		}
		found := other.Equal(name)
		if list, ok := other.(traits.Container); ok {
			found = list.Contains(name)
		}
		if found != types.False {
			return found
		}
	}
	return types.False
}

func isClientLogin(e ast.Expr) bool {
	return e.Kind() == ast.IdentKind && e.AsIdent() == "client.login"
}

// rewriteLoginComparison rewrites a comparison with client.login to use all names of the account, and reports
// whether it did. A comparison with "" only tests whether the client has authenticated, and is left alone.
func rewriteLoginComparison(ctx *cel.OptimizerContext, e ast.Expr) bool {
	call := e.AsCall()
	login := call.Args()[0]
	other := call.Args()[1]
	if !isClientLogin(login) && call.FunctionName() != operators.In {
		login, other = other, login
	}
	if !isClientLogin(login) || (other.Kind() == ast.LiteralKind && other.AsLiteral() == types.String("")) {
		return false
	}
	if other.Kind() != ast.IdentKind || !strings.HasPrefix(other.AsIdent(), "lists.") {
		normalizeOperand(ctx, other)
	}
	same := ctx.NewCall(isLoginFunction, ctx.NewIdent(clientLoginsVariable), other)
	if call.FunctionName() == operators.NotEquals {
		same = ctx.NewCall(operators.LogicalNot, same)
	}
	e.SetKindCase(same)
	return true
}

// rewriteLoginKeys replaces client.login in a lookup key with all names of the account, and reports whether it
// occurred.
func rewriteLoginKeys(ctx *cel.OptimizerContext, key ast.Expr) bool {
	if isClientLogin(key) {
		key.SetKindCase(ctx.NewIdent(clientLoginsVariable))
		return true
	}
	if key.Kind() != ast.ListKind {
		return false
	}
	found := slices.DeleteFunc(slices.Clone(key.AsList().Elements()), func(e ast.Expr) bool { return !rewriteLoginKeys(ctx, e) })
	return len(found) > 0
}
