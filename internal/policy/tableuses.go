package policy

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"
)

// TableUse is one key with which an expression queries a named list or a lookup table.
type TableUse struct {
	// Table is the qualified name, such as "lists.blocked".
	Table string
	// Key is the source of the key's expression, or "" if the table is used in another way than by in, find or get.
	Key string
	// Exact is set for get, which tries no broader keys.
	Exact bool
}

// TableUses returns the queries of named lists and lookup tables in a valid expression.
func (e *Env) TableUses(expr string) (uses []TableUse) {
	tree, ok := Partial{Env: e, Precise: true}.parse(expr)
	if !ok {
		return nil
	}
	queried := map[int64]bool{}
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		table, key := x, ast.Expr(nil)
		switch call := x.AsCall(); {
		case call.FunctionName() == operators.In:
			table = call.Args()[1]
			key = call.Args()[0]
		case lookupTable(x) != "":
			table = call.Target()
			key = call.Args()[0]
		}
		section := table.AsSelect().Operand().AsIdent()
		if (section != "lists" && section != "lookups") || queried[table.ID()] {
			return
		}
		queried[table.ID()] = true
		for _, source := range keySources(key, tree.SourceInfo()) {
			uses = append(uses, TableUse{Table: section + "." + table.AsSelect().FieldName(), Key: source, Exact: x.AsCall().FunctionName() == queryGet})
		}
	}))
	return uses
}

// keySources returns the source of a key, or of each key in a list. It returns "" for one that is nil or unknown.
func keySources(key ast.Expr, info *ast.SourceInfo) (sources []string) {
	if key == nil {
		return []string{""}
	}
	if key.Kind() != ast.ListKind {
		source, _ := parser.Unparse(key, info)
		return []string{source}
	}
	for _, element := range key.AsList().Elements() {
		sources = append(sources, keySources(element, info)...)
	}
	return sources
}
