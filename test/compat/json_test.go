package compat

import (
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Every JSON object that the program reads or writes still has its keys: command output, messages between
// nodes and stored data. Objects are identified by their keys, so their Go types may be renamed.
func TestOfferedJSON(t *testing.T) {
	var objects []string
	files, err := program()
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]*ast.StructType{}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.TypeSpec); ok {
				if of, ok := s.Type.(*ast.StructType); ok && len(jsonKeys(of, nil)) > 0 {
					types[f.Name.Name+"."+s.Name.Name] = of
				}
			}
			return true
		})
	}
	for _, f := range files {
		lookupType := func(name string) *ast.StructType { return types[f.Name.Name+"."+name] }
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.StructType); ok {
				if keys := jsonKeys(s, lookupType); len(keys) > 0 {
					objects = append(objects, strings.Join(keys, ", "))
				}
			}
			return true
		})
	}
	// The release uses the RPC cluster.standing only below format version 10.
	withdrawn := []Change{{Old: "dead …, shard …"}, {Old: "agrees bool, index int, term int, wait …, witness bool"}}
	// These never left the memory of a process.
	withdrawn = append(withdrawn, Change{Old: "Inline bool, Line int, Source string"},
		Change{Old: "Entry string, Harmful bool, Inline bool, Line int, Message string, Source string"})
	// In the web UI's links to other nodes, Current was always false, and its script never read it.
	withdrawn = append(withdrawn, Change{Old: "Current bool, Name string, To string"})
	// In the response to a form of the web UI, Left was always null.
	withdrawn = append(withdrawn, Change{Old: "Actions []…, Headline …, Left []…, Notes []…"})
	for _, old := range readBaseline(t, "testdata/json.txt", objects, withdrawn...) {
		if missing := leastMissing(strings.Split(old, ", "), objects); len(missing) > 0 {
			t.Errorf("no object has all keys of {%s}; the closest one lacks %s", old, strings.Join(missing, ", "))
		}
	}
}

// leastMissing returns the keys that are missing from the closest matching object.
func leastMissing(keys, objects []string) []string {
	fewest := keys
	for _, o := range objects {
		has := strings.Split(o, ", ")
		missing := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(has, key) })
		if len(missing) < len(fewest) {
			fewest = missing
		}
	}
	return fewest
}

// jsonKeys lists a struct's JSON keys with their formats. It includes those of embedded structs, which it
// looks up by name with embedded.
func jsonKeys(s *ast.StructType, embedded func(name string) *ast.StructType) (keys []string) {
	for _, f := range s.Fields.List {
		fieldType := f.Type
		if pointer, ok := fieldType.(*ast.StarExpr); ok { // JSON also includes the keys of an embedded pointer
			fieldType = pointer.X
		}
		if name, ok := fieldType.(*ast.Ident); ok && len(f.Names) == 0 && f.Tag == nil && embedded != nil {
			if of := embedded(name.Name); of != nil {
				keys = append(keys, jsonKeys(of, embedded)...)
			}
		}
		if key, _ := jsonKey(f); key != "" {
			keys = append(keys, key+" "+jsonForm(f.Type))
		}
	}
	slices.Sort(keys)
	return keys
}

// jsonKey returns a field's JSON key and whether it can be omitted.
func jsonKey(f *ast.Field) (key string, absent bool) {
	if f.Tag == nil {
		return "", false
	}
	tag, _ := strconv.Unquote(f.Tag.Value)
	key, options, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
	return strings.TrimPrefix(key, "-"), options != ""
}

// jsonForm returns the JSON format of a type, as far as the expression shows it without resolving names.
func jsonForm(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return jsonForm(e.X)
	case *ast.ArrayType:
		if of := jsonForm(e.Elt); of != "byte" {
			return "[]" + of
		}
		return "base64"
	case *ast.MapType:
		return "{}" + jsonForm(e.Value)
	case *ast.SelectorExpr:
		if types.ExprString(e) == "summary.State" { // a string type that has replaced plain strings
			return "string"
		}
	case *ast.Ident:
		switch name := e.Name; {
		case name == "string", name == "bool", name == "byte", name == "any":
			return name
		case strings.HasPrefix(name, "int"), strings.HasPrefix(name, "uint"):
			return "int"
		case strings.HasPrefix(name, "float"):
			return "number"
		}
	}
	return "…"
}
