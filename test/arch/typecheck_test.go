package arch

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// program type-checks the module's packages from source, and reads other packages from export data.
type program struct {
	fset     *token.FileSet
	info     *types.Info
	files    map[string][]*ast.File // by import path
	checked  map[string]*types.Package
	external types.Importer
}

// parseProgram parses the files that a build without cgo would compile, including generated ones.
func parseProgram(t *testing.T) (*token.FileSet, map[string][]*ast.File) {
	t.Helper()
	target := build.Default
	target.CgoEnabled = false
	fset := token.NewFileSet()
	files := map[string][]*ast.File{}
	for _, pkg := range load(t).names() {
		dir := filepath.Join("..", "..", pkg)
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			name := entry.Name()
			if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				continue
			}
			if built, _ := target.MatchFile(dir, name); !built {
				continue
			}
			f, err := parser.ParseFile(fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files[module+"/"+pkg] = append(files[module+"/"+pkg], f)
		}
	}
	return fset, files
}

// typeCheck type-checks the given packages.
func typeCheck(t *testing.T, fset *token.FileSet, files map[string][]*ast.File) *program {
	t.Helper()
	exports := exportFiles(t, files)
	p := &program{
		fset: fset, files: files, checked: map[string]*types.Package{},
		external: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }),
		info: &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Instances: map[*ast.Ident]types.Instance{},
			Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Implicits: map[ast.Node]types.Object{},
		},
	}
	for path := range files {
		if _, err := p.Import(path); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// exportFiles returns the location of the export data of each package that files import but do not contain.
func exportFiles(t *testing.T, files map[string][]*ast.File) map[string]string {
	t.Helper()
	exports := map[string]string{}
	for _, f := range slices.Concat(slices.Collect(maps.Values(files))...) {
		for _, spec := range f.Imports {
			if path := strings.Trim(spec.Path.Value, `"`); files[path] == nil {
				exports[path] = ""
			}
		}
	}
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	list.Args = slices.AppendSeq(list.Args, maps.Keys(exports))
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return exports
}

// Import implements types.Importer.
func (p *program) Import(path string) (*types.Package, error) {
	if p.files[path] == nil {
		return p.external.Import(path)
	}
	if pkg := p.checked[path]; pkg != nil {
		return pkg, nil
	}
	config := types.Config{Importer: p}
	pkg, err := config.Check(path, p.fset, p.files[path], p.info)
	p.checked[path] = pkg
	return pkg, err
}
