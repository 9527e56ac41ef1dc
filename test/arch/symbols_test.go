package arch

import (
	"go/ast"
)

// symbols holds the Go names that a page may use without naming their file: identifiers, package.Name and
// Type.Member.
type symbols map[string]bool

// collectSymbols returns the names that the module declares or uses.
func collectSymbols(tr tree) symbols {
	s := symbols{}
	for _, files := range tr.packages {
		for _, f := range files {
			s.addFile(f.ast)
		}
	}
	return s
}

func (s symbols) addFile(f *ast.File) {
	for _, name := range declaredIn(f) {
		s[name] = true
		s[f.Name.Name+"."+name] = true
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			s[n.Name] = true
		case *ast.SelectorExpr:
			// This covers the names of other modules, such as metric.Meter.
			if x, ok := n.X.(*ast.Ident); ok {
				s[x.Name+"."+n.Sel.Name] = true
			}
		case *ast.TypeSpec:
			s.addMembers(n)
		}
		return true
	})
}

// addMembers adds the fields of a struct or the methods of an interface.
func (s symbols) addMembers(spec *ast.TypeSpec) {
	var members []*ast.Field
	switch t := spec.Type.(type) {
	case *ast.StructType:
		members = t.Fields.List
	case *ast.InterfaceType:
		members = t.Methods.List
	}
	for _, member := range members {
		for _, name := range member.Names {
			s[spec.Name.Name+"."+name.Name] = true
		}
	}
}
