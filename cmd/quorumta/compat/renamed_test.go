package compat

import (
	"go/ast"
	"strings"
	"testing"
)

// restoreTypeNames rewrites "type New T" and its deprecated alias "type Old = New" as "type Old T" and
// "type New = Old". Both forms declare one type with two names, so the same programs compile against them.
//
// apidiff follows such an alias only within the package that it compares. It matches the types of other
// packages by their defined names, and would report every signature that mentions a renamed one.
func restoreTypeNames(files []*ast.File, deprecated *ast.File) {
	defined := map[string]*ast.TypeSpec{}
	for _, f := range files {
		for _, spec := range nonGenericTypes(f) {
			if !spec.Assign.IsValid() {
				defined[spec.Name.Name] = spec
			}
		}
	}
	for _, alias := range nonGenericTypes(deprecated) {
		target, ok := alias.Type.(*ast.Ident)
		if !ok || !alias.Assign.IsValid() || defined[target.Name] == nil {
			continue
		}
		definition := defined[target.Name]
		delete(defined, target.Name)
		definition.Name, alias.Name = alias.Name, definition.Name
		target.Name = definition.Name.Name
	}
}

// nonGenericTypes returns the file's top-level type declarations that have no type parameters.
func nonGenericTypes(f *ast.File) (specs []*ast.TypeSpec) {
	for _, d := range f.Decls {
		group, ok := d.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, s := range group.Specs {
			if spec, ok := s.(*ast.TypeSpec); ok && spec.TypeParams == nil {
				specs = append(specs, spec)
			}
		}
	}
	return specs
}

// Renaming a type that another package exposes is compatible, and hides no other change.
func TestRenamedTypesAreCompared(t *testing.T) {
	old := exampleModule(t, map[string]string{
		"p/p.go": "package p\ntype Old struct{ F int }\nfunc (Old) M() {}\ntype Other struct{ F int }\n",
		"q/q.go": "package q\nimport \"m/p\"\ntype S struct{ p.Old }\nfunc Use(p.Old) {}\n",
	}).public
	for _, c := range []struct{ name, file, from, to, want string }{
		{name: "only renamed", file: "p/p.go"},
		{"no alias", "p/deprecated.go", "= New", "New", "m/q: Use: changed"},
		{"alias of another type", "p/deprecated.go", "= New", "= Other", "m/q: Use: changed"},
		{"another parameter type", "q/q.go", "p.New", "p.Other", "m/q: Use: changed"},
		{"embedded field renamed", "q/q.go", "p.Old", "p.New", "m/q: S.Old: removed"},
		{"field changed", "p/p.go", "F int", "F bool", "m/p: Old.F: changed"},
		{"method removed", "p/p.go", "M()", "m()", ".M: removed"},
	} {
		files := map[string]string{
			"p/p.go":          "package p\ntype New struct{ F int }\nfunc (New) M() {}\ntype Other struct{ F int }\n",
			"p/deprecated.go": "package p\ntype Old = New\n",
			"q/q.go":          "package q\nimport \"m/p\"\ntype S struct{ p.Old }\nfunc Use(p.New) {}\n",
		}
		files[c.file] = strings.Replace(files[c.file], c.from, c.to, 1)
		got := strings.Join(brokenPromises(old, old, exampleModule(t, files).public), "\n")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: changes = %q, want %q", c.name, got, c.want)
		}
	}
}

// A signature that the newest release has changed may use a type's new name, but may not change again.
func TestSupersededSignaturesAreCompared(t *testing.T) {
	load := func(parameters string) goAPI {
		return exampleModule(t, map[string]string{
			"p/p.go":          "package p\ntype New int\nfunc Use(" + parameters + ") {}\n",
			"p/deprecated.go": "package p\ntype Old = New\n",
		}).public
	}
	old := load("Old")
	newest := load("Old, bool")
	for parameters, want := range map[string]int{"New, bool": 0, "int, bool": 1, "New, string": 1} {
		if got := brokenPromises(old, newest, load(parameters)); len(got) != want {
			t.Errorf("Use(%s): changes = %q, want %d", parameters, got, want)
		}
	}
}
