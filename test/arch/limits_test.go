package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// Size limits. Raise one only in a commit that explains why.
const (
	maxFunctionLines = 90
	maxFileLines     = 600
	maxMethods       = 120
)

// largeTypes holds the limits of the types that exceed maxMethods, so that they cannot grow. Lower a limit when its type
// shrinks.
var largeTypes = map[string]int{
	"cluster.Node":         218,
	"node/rollout.Manager": 179,
	"queue.Queue":          208,
	"smtp.session":         142,
}

func TestSizes(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, f := range tr.packages[pkg] {
			if f.lines > maxFileLines {
				t.Errorf("%s has %d lines, at most %d", f.path, f.lines, maxFileLines)
			}
			for _, d := range f.ast.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok {
					continue
				}
				lines := tr.fset.Position(fn.End()).Line - tr.fset.Position(fn.Pos()).Line + 1
				if lines > maxFunctionLines {
					t.Errorf("%s: %s has %d lines, at most %d", tr.position(fn.Pos()), fn.Name.Name, lines, maxFunctionLines)
				}
			}
		}
	}
}

func TestMethodCounts(t *testing.T) {
	counts := countMethods(load(t))
	for name, count := range counts {
		if limit := max(maxMethods, largeTypes[name]); count > limit {
			t.Errorf("%s has %d methods, at most %d; move a subject with its own state to another type", name, count, limit)
		}
	}
	for name := range largeTypes {
		if counts[name] <= maxMethods {
			t.Errorf("%s has only %d methods; remove it from largeTypes", name, counts[name])
		}
	}
}

// countMethods returns the number of methods that each type declares, by "directory.Type".
func countMethods(tr tree) map[string]int {
	counts := map[string]int{}
	for pkg, files := range tr.packages {
		for _, f := range files {
			for _, d := range f.ast.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
					counts[pkg+"."+receiverTypeName(fn)]++
				}
			}
		}
	}
	return counts
}

// receiverTypeName returns the name of a method's receiver type, without type parameters.
func receiverTypeName(method *ast.FuncDecl) string {
	name, _, _ := strings.Cut(types.ExprString(method.Recv.List[0].Type), "[")
	return strings.TrimPrefix(name, "*")
}

func TestPackageLevel(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, f := range tr.packages[pkg] {
			for _, d := range f.ast.Decls {
				switch d := d.(type) {
				case *ast.FuncDecl:
					if d.Name.Name == "init" && d.Recv == nil {
						t.Errorf("%s: init is not allowed", tr.position(d.Pos()))
					}
				case *ast.GenDecl:
					if d.Tok == token.VAR {
						checkVars(t, tr, d)
					}
				}
			}
		}
	}
}

// lazyTables names the immutable tables that are built on first use, because that is expensive.
var lazyTables = []string{"fileSchema", "defaultTable"}

// processResources names what a process needs only once, on first use. The kernel allows a user few inotify instances.
var processResources = []string{"writeEvents"}

func isLazyTable(name string, value ast.Expr) bool {
	call, ok := value.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == "sync.OnceValue" && (slices.Contains(lazyTables, name) || slices.Contains(processResources, name))
}

// checkVars allows errors, tables, compiled patterns, embedded files, strings that the linker sets and
// assertions that a type implements an interface.
func checkVars(t *testing.T, tr tree, d *ast.GenDecl) {
	embedded := d.Doc != nil && strings.Contains(d.Doc.Text()+rawText(d.Doc), "go:embed")
	for _, s := range d.Specs {
		spec := s.(*ast.ValueSpec)
		if embedded || (spec.Doc != nil && strings.Contains(rawText(spec.Doc), "go:embed")) {
			continue
		}
		for i, name := range spec.Names {
			setByLinker := spec.Doc != nil && strings.Contains(spec.Doc.Text(), "linker's -X flag")
			if name.Name == "_" || setByLinker || (i < len(spec.Values) && (constant(spec.Values[i]) || isLazyTable(name.Name, spec.Values[i]))) {
				continue
			}
			t.Errorf("%s: package-level variable %s is neither error, table, pattern nor embedded file", tr.position(name.Pos()), name.Name)
		}
	}
}

func rawText(g *ast.CommentGroup) string {
	var b strings.Builder
	for _, c := range g.List {
		b.WriteString(c.Text)
	}
	return b.String()
}

// constant reports whether the initial value is of the allowed kinds; the name
// of another error counts as an error.
func constant(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return strings.HasPrefix(e.Name, "Err")
	case *ast.SelectorExpr:
		return strings.HasPrefix(e.Sel.Name, "Err")
	case *ast.CompositeLit:
		switch e.Type.(type) {
		case *ast.MapType, *ast.ArrayType:
			return true
		}
		return false
	case *ast.CallExpr:
		sel, ok := e.Fun.(*ast.SelectorExpr)
		if !ok {
			return false
		}
		x, ok := sel.X.(*ast.Ident)
		if !ok {
			return false
		}
		call := x.Name + "." + sel.Sel.Name
		return slices.Contains([]string{
			"errors.New", "fmt.Errorf", "errutil.Mark", "regexp.MustCompile", "lazyregexp.New", "netip.MustParsePrefix",
			"netip.MustParseAddr", "strings.NewReplacer", "base32.NewEncoding", "crc32.MakeTable", "cel.ObjectType",
		}, call)
	}
	return false
}

func TestExportedNamesAreDocumented(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		documented := false
		for _, f := range tr.packages[pkg] {
			documented = documented || f.ast.Doc != nil
			for _, d := range f.ast.Decls {
				checkDoc(t, tr, d)
			}
		}
		if !documented {
			t.Errorf("package %s has no package comment", pkg)
		}
	}
}

func checkDoc(t *testing.T, tr tree, d ast.Decl) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Name.IsExported() && exportedReceiver(d) && d.Doc == nil {
			t.Errorf("%s: %s has no comment", tr.position(d.Pos()), d.Name.Name)
		}
	case *ast.GenDecl:
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				if s.Name.IsExported() && d.Doc == nil && s.Doc == nil {
					t.Errorf("%s: type %s has no comment", tr.position(s.Pos()), s.Name.Name)
				}
			case *ast.ValueSpec:
				for _, name := range s.Names {
					if name.IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
						t.Errorf("%s: %s has no comment", tr.position(s.Pos()), name.Name)
					}
				}
			}
		}
	}
}

func exportedReceiver(d *ast.FuncDecl) bool {
	return d.Recv == nil || token.IsExported(receiverTypeName(d))
}
