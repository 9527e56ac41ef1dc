package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// root is the module's root directory.
const root = "../.."

// program returns the source files of the whole program, parsed once for all tests.
var program = sync.OnceValues(func() ([]*ast.File, error) { return parseSources("") })

// parseSources parses the Go files under dir, except tests and test tools.
func parseSources(dir string) (files []*ast.File, err error) {
	err = filepath.WalkDir(filepath.Join(root, dir), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains([]string{"testdata", "bench", "testenv"}, d.Name()) || strings.HasSuffix(d.Name(), "test") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		files = append(files, f)
		return err
	})
	return files, err
}

// stringLiteral returns the value of e if it is a string literal.
func stringLiteral(e ast.Expr) (string, bool) {
	l, ok := e.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return "", false
	}
	s, err := strconv.Unquote(l.Value)
	return s, err == nil
}

// constants returns the value expressions of all constants by name.
func constants(files []*ast.File) map[string]ast.Expr {
	all := map[string]ast.Expr{}
	for _, f := range files {
		for _, d := range f.Decls {
			d, ok := d.(*ast.GenDecl)
			if !ok || d.Tok != token.CONST {
				continue
			}
			for _, s := range d.Specs {
				for i, value := range s.(*ast.ValueSpec).Values {
					all[s.(*ast.ValueSpec).Names[i].Name] = value
				}
			}
		}
	}
	return all
}

// splitCall returns the qualifier, function name and arguments of a call expression.
func splitCall(n ast.Node) (of, name string, args []ast.Expr) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", "", nil
	}
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return "", f.Name, call.Args
	case *ast.SelectorExpr:
		if x, ok := f.X.(*ast.Ident); ok {
			of = x.Name
		}
		return of, f.Sel.Name, call.Args
	}
	return "", "", nil
}

// The names that monitoring depends on are unchanged: log keys, spans, trace and metric attributes, and
// environment variables.
func TestOfferedNames(t *testing.T) {
	var names []string
	files, err := program()
	if err != nil {
		t.Fatal(err)
	}
	named := constants(files)
	add := func(kind string, e ast.Expr) {
		if name, ok := e.(*ast.Ident); ok {
			e = named[name.Name]
		}
		if s, ok := stringLiteral(e); ok && s != "" {
			names = append(names, kind+" "+s)
		}
	}
	for name, value := range named {
		if strings.HasPrefix(name, "span") { // selected when the span starts
			add("span", value)
		}
	}
	whole := regexp.MustCompile(`^(quorumta_[a-z_]+[a-z]|OTEL_[A-Z_]+[A-Z]|GET /[a-z]+)$`)
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if l, ok := n.(*ast.BasicLit); ok {
				if s, _ := stringLiteral(l); whole.MatchString(s) {
					names = append(names, "name "+s)
				}
			}
			of, name, args := splitCall(n)
			if len(args) == 0 || of == "http" { // http.Error writes a response, not a log record
				return true
			}
			switch {
			case slices.Contains([]string{"Debug", "Info", "Warn", "Error"}, name):
				for i := 1; i < len(args); i += 2 {
					add("log key", args[i])
				}
			case name == "With":
				for i := 0; i < len(args); i += 2 {
					add("log key", args[i])
				}
			case slices.ContainsFunc(args, isSecondsUnit): // Prometheus appends the unit to the metric's name
				if s, _ := stringLiteral(args[0]); whole.MatchString(s) {
					names = append(names, "name "+s+"_seconds")
				}
			case strings.HasSuffix(name, "Counter") && !strings.Contains(name, "UpDown"): // and _total to a counter's
				if s, _ := stringLiteral(args[0]); whole.MatchString(s) {
					names = append(names, "name "+s+"_total")
				}
			case of == "attribute":
				add("attribute", args[0])
			case of == "slog" && len(args) == 2:
				add("log key", args[0])
			case slices.Contains([]string{"Start", "StartClient", "startMessageSpan"}, name) && len(args) > 1:
				add("span", args[1])
			case slices.Contains([]string{"Getenv", "LookupEnv"}, name):
				add("environment", args[0])
			case name == "PrintJSON" && len(args) == 2:
				for _, key := range printedKeys(args[1]) {
					add("printed key", key)
				}
			}
			return true
		})
	}
	// The baseline mistakes a key that the importers write for one of the log.
	Check(t, "testdata/names.txt", names, Change{Old: "log key steps"})
}

// printedKeys returns the JSON keys of a map literal, or of a literal of an anonymous struct.
func printedKeys(value ast.Expr) (keys []ast.Expr) {
	object, ok := value.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	if of, ok := object.Type.(*ast.StructType); ok {
		for _, field := range of.Fields.List {
			if field.Tag != nil {
				tag, _ := stringLiteral(field.Tag)
				key, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
				keys = append(keys, &ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(key)})
			}
		}
		return keys
	}
	for _, pair := range object.Elts {
		if pair, ok := pair.(*ast.KeyValueExpr); ok {
			keys = append(keys, pair.Key)
		}
	}
	return keys
}

// isSecondsUnit reports whether e is the option metric.WithUnit("s").
func isSecondsUnit(e ast.Expr) bool {
	of, name, args := splitCall(e)
	if of != "metric" || name != "WithUnit" {
		return false
	}
	unit, _ := stringLiteral(args[0])
	return unit == "s"
}
