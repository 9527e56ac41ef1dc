package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/types"
	"path/filepath"
	"slices"
	"testing"
)

// deprecatedFile holds the declarations that a package keeps only for other modules.
const deprecatedFile = "deprecated.go"

// deprecatedUses returns the places where a package or its tests use a declaration of its own deprecatedFile.
// Staticcheck reports uses by other packages, but not these.
func (m module) deprecatedUses(t *testing.T) (uses []string) {
	t.Helper()
	for _, p := range m.own {
		if !slices.Contains(p.GoFiles, deprecatedFile) {
			continue
		}
		for _, names := range [][]string{slices.Concat(p.GoFiles, p.TestGoFiles), p.XTestGoFiles} {
			declarations := filepath.Join(p.Dir, deprecatedFile)
			for id, object := range m.resolve(t, p.Dir, names) {
				if m.fset.Position(object.Pos()).Filename != declarations {
					continue
				}
				at := m.fset.Position(id.Pos())
				if file := filepath.Base(at.Filename); file != deprecatedFile && file != "deprecated_test.go" {
					uses = append(uses, fmt.Sprintf("%s/%s:%d: %s", p.ImportPath, file, at.Line, id.Name))
				}
			}
		}
	}
	slices.Sort(uses)
	return uses
}

// resolve returns the declaration that each identifier in the named files of one package refers to.
func (m module) resolve(t *testing.T, dir string, names []string) map[*ast.Ident]types.Object {
	t.Helper()
	var files []*ast.File
	for _, name := range names {
		f, err := parser.ParseFile(m.fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	// Errors are expected, because the packages that only tests import are not loaded.
	config := types.Config{
		Importer: importer(func(path string) *types.Package { return m.checked[path] }),
		Error:    func(error) {},
	}
	info := types.Info{Uses: map[*ast.Ident]types.Object{}}
	_, _ = config.Check(dir, m.fset, files, &info)
	return info.Uses
}

func TestDeprecatedUsesAreDetected(t *testing.T) {
	m := exampleModule(t, map[string]string{
		"p/deprecated.go":      "package p\ntype Former = T\nfunc (t Former) Old() { t.New() }\n",
		"p/deprecated_test.go": "package p\nvar _ Former\n",
		"p/p.go":               "package p\ntype T struct{}\nfunc (T) New() { Old() }\nfunc Old() { T{}.Old() }\n",
		"p/p_test.go":          "package p\nimport \"testing\"\nfunc Test(*testing.T) { _ = Former{} }\n",
		"p/x_test.go":          "package p_test\nimport \"m/p\"\nvar _ p.Former\n",
	})
	want := []string{"m/p/p.go:4: Old", "m/p/p_test.go:3: Former", "m/p/x_test.go:3: Former"}
	if got := m.deprecatedUses(t); !slices.Equal(got, want) {
		t.Errorf("uses = %q, want %q", got, want)
	}
}
