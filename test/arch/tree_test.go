package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"quorumta/internal/testenv"
)

var module = testenv.ModulePath()

// file is one source file that is neither a test nor generated.
type file struct {
	path  string // from the module's root
	text  string
	lines int
	ast   *ast.File
}

// tree holds the module's source files by package directory.
type tree struct {
	fset     *token.FileSet
	packages map[string][]file
}

// load returns the parsed module, which all tests share and must not modify.
func load(t *testing.T) tree {
	t.Helper()
	out, err := parseModule()
	if err != nil {
		t.Fatal(err)
	}
	if len(out.moduleImports("node")) == 0 {
		t.Fatalf("found no imports of the module %s in package node", module)
	}
	return out
}

var parseModule = sync.OnceValues(func() (tree, error) {
	root := filepath.Join("..", "..")
	out := tree{fset: token.NewFileSet(), packages: map[string][]file{}}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() {
			if path != root && (strings.HasPrefix(name, ".") || name == "testdata") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(out.fset, path, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		if ast.IsGenerated(parsed) {
			return nil
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		pkg := filepath.ToSlash(filepath.Dir(rel))
		out.packages[pkg] = append(out.packages[pkg], file{
			path: filepath.ToSlash(rel), text: string(text), lines: strings.Count(string(text), "\n"), ast: parsed,
		})
		return nil
	})
	return out, err
})

// names returns the package directories, sorted.
func (tr tree) names() []string { return slices.Sorted(maps.Keys(tr.packages)) }

// packageComments returns the package comments in the package's files.
func (tr tree) packageComments(pkg string) []string {
	var texts []string
	for _, f := range tr.packages[pkg] {
		if f.ast.Doc != nil {
			texts = append(texts, f.ast.Doc.Text())
		}
	}
	return texts
}

// imports returns the package's imports, sorted.
func (tr tree) imports(pkg string) []string {
	set := map[string]bool{}
	for _, f := range tr.packages[pkg] {
		for _, spec := range f.ast.Imports {
			path, err := strconv.Unquote(spec.Path.Value)
			if err == nil {
				set[path] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// moduleImports returns the packages of this module that pkg imports.
func (tr tree) moduleImports(pkg string) []string {
	var out []string
	for _, path := range tr.imports(pkg) {
		if rest, ok := strings.CutPrefix(path, module+"/"); ok {
			out = append(out, rest)
		}
	}
	return out
}

// position formats pos as file:line.
func (tr tree) position(pos token.Pos) string {
	p := tr.fset.Position(pos)
	return strings.TrimPrefix(filepath.ToSlash(p.Filename), "../../") + ":" + strconv.Itoa(p.Line)
}
