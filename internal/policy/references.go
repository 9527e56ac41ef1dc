package policy

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// References lists what an expression refers to.
type References struct {
	// Names holds each identifier, as in "client", and each of its fields, as in "client.ip" or "vars.class".
	Names map[string]bool
	// Literals holds the string constants.
	Literals []string
}

// References returns what an expression refers to. One that does not parse refers to nothing.
func (e *Env) References(expr string) References {
	r := References{Names: map[string]bool{}}
	tree, ok := Partial{Env: e}.parse(expr)
	if !ok {
		return r
	}
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		switch x.Kind() {
		case ast.IdentKind:
			r.Names[x.AsIdent()] = true
		case ast.SelectKind:
			r.Names[x.AsSelect().Operand().AsIdent()+"."+x.AsSelect().FieldName()] = true
		case ast.LiteralKind:
			if text, ok := x.AsLiteral().(types.String); ok {
				r.Literals = append(r.Literals, string(text))
			}
		case ast.CallKind:
			switch call := x.AsCall(); call.FunctionName() {
			case operators.Index:
				r.addField(call.Args()[0], call.Args()[1])
			case operators.In:
				r.addField(call.Args()[1], call.Args()[0])
			}
		}
	}))
	return r
}

// addField records the field of a map that a literal key names.
func (r *References) addField(of, key ast.Expr) {
	if text, ok := key.AsLiteral().(types.String); ok {
		r.Names[of.AsIdent()+"."+string(text)] = true
	}
}
