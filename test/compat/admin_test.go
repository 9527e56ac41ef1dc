package compat

import (
	"go/ast"
	"strings"
	"testing"
)

// The admin API's routes still accept and return the same fields. The routes and their types are read from the
// server's source.
func TestOfferedAdmin(t *testing.T) {
	a := api{types: map[string]ast.Expr{}, procedures: map[string]*ast.ValueSpec{}}
	files, err := parseSources("admin")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		a.declare(f)
	}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if _, name, args := splitCall(n); (name == "unaryProcedure" || name == "recordedProcedure" || name == "streamProcedure") && len(args) > 2 {
				a.route(args[0], name == "streamProcedure")
			}
			return true
		})
	}
	Check(t, "testdata/admin.txt", a.items)
}

// api collects the admin API's definitions from the source.
type api struct {
	types      map[string]ast.Expr
	procedures map[string]*ast.ValueSpec
	items      []string
}

func (a *api) declare(f *ast.File) {
	for _, d := range f.Decls {
		d, ok := d.(*ast.GenDecl)
		if !ok || f.Name.Name != "api" {
			continue
		}
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				a.types[s.Name.Name] = s.Type
			case *ast.ValueSpec:
				if _, generic := s.Type.(*ast.IndexListExpr); generic {
					a.procedures[s.Names[0].Name] = s
				}
			}
		}
	}
}

// route lists a procedure that the server serves, with the keys of its request and response, taken from the
// declaration of its constant.
func (a *api) route(constant ast.Expr, streams bool) {
	served, ok := constant.(*ast.SelectorExpr)
	if !ok || a.procedures[served.Sel.Name] == nil {
		return
	}
	declared := a.procedures[served.Sel.Name]
	name, _ := stringLiteral(declared.Values[0])
	name = "/v1/" + name
	types := declared.Type.(*ast.IndexListExpr).Indices
	a.items = append(a.items, "POST "+name)
	a.value(name+" takes ", types[0], false)
	if streams {
		a.value(name+" streams ", types[1], false)
	} else {
		a.value(name+" answers ", types[1], false)
	}
}

// value lists the JSON keys and formats of type e under path.
func (a *api) value(path string, e ast.Expr, absent bool) {
	form := jsonForm(e)
	switch x := e.(type) {
	case *ast.StarExpr:
		a.value(path, x.X, absent)
		return
	case *ast.ArrayType:
		if form != "base64" {
			a.value(path+"[]", x.Elt, absent)
			return
		}
	case *ast.MapType:
		a.value(path+".NAME", x.Value, absent)
		return
	case *ast.SelectorExpr:
		if x.X.(*ast.Ident).Name == "api" {
			a.value(path, x.Sel, absent)
			return
		}
		if form != "string" {
			form = strings.ToLower(x.Sel.Name)
		}
	case *ast.Ident:
		if s, ok := a.types[x.Name].(*ast.StructType); ok && len(jsonKeys(s, nil))+len(s.Fields.List) > 0 && x.Name != "Time" {
			a.object(path, s)
			return
		}
		if of, ok := a.types[x.Name]; ok && x.Name != "Time" {
			form = jsonForm(of)
		} else if ok {
			form = "time"
		}
	case *ast.StructType:
		a.object(path, x)
		return
	}
	if absent {
		form += ", may be absent"
	}
	a.items = append(a.items, path+": "+form)
}

// object lists the keys of a struct, including those of embedded structs.
func (a *api) object(path string, s *ast.StructType) {
	for _, f := range s.Fields.List {
		key, absent := jsonKey(f)
		if len(f.Names) == 0 && key == "" {
			a.value(path, f.Type, false)
		} else if key != "" {
			a.value(path+"."+key, f.Type, absent)
		}
	}
}
