package policy

import (
	"slices"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"
)

// Shape describes strings that an expression can return.
type Shape struct {
	// Constants are the parts that are known in advance, with a computed part between each two.
	Constants []string
	// Table names the lookup table that supplies the computed part, if there is only one such part.
	Table string
}

// maxShapes limits the combinations of the alternatives in a concatenation.
const maxShapes = 4096

// Shapes returns the shapes of the results of a string expression, with one for each alternative. environment
// holds the values of env.NAME. An expression that does not parse has none.
func Shapes(expr string, environment map[string]string) []Shape {
	p, err := parser.NewParser(parser.EnableIdentEscapeSyntax(true), parser.EnableOptionalSyntax(true))
	if err != nil {
		panic(err) // the options are constant
	}
	tree, errs := p.Parse(common.NewTextSource(expr))
	if len(errs.GetErrors()) > 0 {
		return nil
	}
	return shapesOf(tree.Expr(), environment)
}

// shapesOf implements Shapes for a subtree. An expression that it cannot analyze has a single shape, which consists
// of one computed part.
func shapesOf(e ast.Expr, environment map[string]string) []Shape {
	computed := Shape{Constants: []string{"", ""}}
	if e.Kind() == ast.LiteralKind {
		if text, ok := e.AsLiteral().Value().(string); ok {
			return []Shape{{Constants: []string{text}}}
		}
	}
	if text, ok := environment[memberOf(e, "env")]; ok {
		return []Shape{{Constants: []string{text}}}
	}
	if e.Kind() != ast.CallKind {
		return []Shape{computed}
	}
	call := e.AsCall()
	name := call.FunctionName()
	args := call.Args()
	switch {
	case name == operators.Conditional:
		return append(shapesOf(args[1], environment), shapesOf(args[2], environment)...)
	case name == operators.Add:
		left := shapesOf(args[0], environment)
		right := shapesOf(args[1], environment)
		if len(left)*len(right) <= maxShapes {
			return concatenateShapes(left, right)
		}
	case name == operators.Index && args[0].Kind() == ast.MapKind:
		var all []Shape
		for _, entry := range args[0].AsMap().Entries() {
			all = append(all, shapesOf(entry.AsMapEntry().Value(), environment)...)
		}
		return all
	case call.IsMemberFunction() && (name == "get" || name == "find"):
		computed.Table = memberOf(call.Target(), "lookups")
	}
	return []Shape{computed}
}

// memberOf returns NAME if e is group.NAME, and "" otherwise.
func memberOf(e ast.Expr, group string) string {
	if e.Kind() != ast.SelectKind || e.AsSelect().Operand().AsIdent() != group {
		return ""
	}
	return e.AsSelect().FieldName()
}

// concatenateShapes returns each shape in left followed by each shape in right.
func concatenateShapes(left, right []Shape) (all []Shape) {
	for _, a := range left {
		for _, b := range right {
			last := len(a.Constants) - 1
			s := Shape{Constants: slices.Concat(a.Constants[:last], []string{a.Constants[last] + b.Constants[0]}, b.Constants[1:])}
			if len(s.Constants) == 2 {
				s.Table = a.Table + b.Table
			}
			all = append(all, s)
		}
	}
	return all
}
