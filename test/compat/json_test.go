package compat

import (
	"go/ast"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// withdrawnKeys lists the optional keys that nodes ignore in requests and omit from responses.
var withdrawnKeys = []Change{
	// Every node judges a pushed version, so none is chosen to give advice.
	{Old: "adviser string, author string, strict bool, text base64", New: "author string, strict bool, text base64"},
	// No node writes quorumta.yaml.undo.
	{Old: "milliseconds int, save_undo bool, text string", New: "milliseconds int, text string"},
	{Old: "impact …, undo_error string, undo_file string, version int", New: "impact …, version int"},
	// The count of a result doubled changed.
	{
		Old: "changed int, count int, dry_run bool, error string, id …, left []string, matched int, messages []…, remaining []string, skipped []…, to []string, unknown bool, unknown_count int, warnings []string",
		New: "changed int, dry_run bool, error string, id …, left []string, matched int, messages []…, remaining []string, skipped []…, to []string, unknown bool, unknown_count int, warnings []string",
	},
	{
		Old: "changed int, count int, dry_run bool, error string, left []string, matched int, messages []…, remaining []string, skipped []…, unknown bool, unknown_count int, warnings []string",
		New: "changed int, dry_run bool, error string, left []string, matched int, messages []…, remaining []string, skipped []…, unknown bool, unknown_count int, warnings []string",
	},
}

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
	for _, old := range readBaseline(t, "testdata/json.txt", objects, withdrawnKeys...) {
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
		if name, ok := f.Type.(*ast.Ident); ok && len(f.Names) == 0 && f.Tag == nil && embedded != nil {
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
