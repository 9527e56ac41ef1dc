package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// Exported names outside internal directories keep their types and signatures.
func TestExportedNamesRemain(t *testing.T) {
	var names []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "internal" || d.Name() == "testdata") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil || f.Name.Name == "main" {
			return err
		}
		for _, name := range exportedNames(f) {
			names = append(names, strings.TrimPrefix(filepath.Dir(path), root+"/")+" "+name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	Check(t, "testdata/exported.txt", names)
}

// exportedNames describes the exported declarations of a file, including fields and interface methods.
func exportedNames(f *ast.File) (names []string) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				name = strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*") + "." + name
			}
			if n.Name.IsExported() && ast.IsExported(name) {
				names = append(names, name+" "+typeText(n.Type))
			}
		case *ast.ValueSpec:
			for _, name := range n.Names {
				if name.IsExported() {
					names = append(names, name.Name)
				}
			}
		case *ast.TypeSpec:
			if n.Name.IsExported() {
				names = append(append(names, n.Name.Name), exportedMembers(n)...)
			}
		default:
			return true
		}
		return false
	})
	return names
}

// exportedMembers describes the exported fields of a struct or the methods of an interface.
func exportedMembers(spec *ast.TypeSpec) (names []string) {
	var members []*ast.Field
	switch t := spec.Type.(type) {
	case *ast.StructType:
		members = t.Fields.List
	case *ast.InterfaceType:
		members = t.Methods.List
	}
	for _, m := range members {
		for _, name := range m.Names {
			if name.IsExported() {
				names = append(names, spec.Name.Name+"."+name.Name+" "+typeText(m.Type))
			}
		}
	}
	return names
}

// typeText formats a type. It omits a function's parameter names, which are not part of its type.
func typeText(e ast.Expr) string {
	f, ok := e.(*ast.FuncType)
	if !ok {
		return types.ExprString(e)
	}
	text := "func"
	for _, list := range []*ast.FieldList{f.Params, f.Results} {
		if list == nil {
			continue
		}
		var each []string
		for _, p := range list.List {
			for range max(1, len(p.Names)) {
				each = append(each, typeText(p.Type))
			}
		}
		text += "(" + strings.Join(each, ", ") + ")"
	}
	return text
}
