package compat

import (
	"go/types"
	"slices"
	"strings"
	"testing"
)

// additionsFile lists the exported Go names that have been added since the newest release.
const additionsFile = "testdata/goapi-additions.txt"

// addedNames returns, sorted, a name for each exported declaration that the release lacks. A field or method
// that was released under any name of its type is not an addition.
func addedNames(released, current goAPI) (added []string) {
	known := map[string]bool{}
	for _, names := range exportedNames(released) {
		for _, name := range names {
			known[name] = true
		}
	}
	for _, names := range exportedNames(current) {
		if !slices.ContainsFunc(names, func(name string) bool { return known[name] }) {
			added = append(added, slices.Min(names))
		}
	}
	slices.Sort(added)
	return slices.Compact(added)
}

// exportedNames returns the qualified names of each exported declaration. Aliases and embedding can give a
// field or method several names.
func exportedNames(packages goAPI) map[types.Object][]string {
	names := map[types.Object][]string{}
	for path, p := range packages {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			names[object] = []string{path + "." + name}
			if _, ok := object.(*types.TypeName); !ok {
				continue
			}
			for _, member := range typeMembers(object.Type()) {
				if member.Exported() {
					names[member] = append(names[member], path+"."+name+"."+member.Name())
				}
			}
		}
	}
	return names
}

// typeMembers returns the declared fields and all methods of a type.
func typeMembers(of types.Type) (members []types.Object) {
	if s, ok := of.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field)
		}
	}
	if !types.IsInterface(of) {
		of = types.NewPointer(of)
	}
	for method := range types.NewMethodSet(of).Methods() {
		members = append(members, method.Obj())
	}
	return members
}

// compareAdditions returns an error message for each name that is only added or only listed.
func compareAdditions(added, listed []string) (problems []string) {
	for _, name := range added {
		if !slices.Contains(listed, name) {
			problems = append(problems, name+" is new: unexport it, move it to an internal package, or add it to "+additionsFile)
		}
	}
	for _, name := range listed {
		if name != "" && !slices.Contains(added, name) {
			problems = append(problems, name+" is not an addition: remove it from "+additionsFile)
		}
	}
	return problems
}

func TestUnlistedAdditionsAreDetected(t *testing.T) {
	released := exampleModule(t, map[string]string{"p/p.go": "package p\ntype Old struct{ F int }\nfunc (Old) M() {}\n"})
	current := exampleModule(t, map[string]string{
		"p/p.go":          "package p\ntype Old = New\ntype New struct{ F, G, h int }\nfunc (New) M() {}\nfunc (*New) N() {}\n",
		"q/q.go":          "package q\nconst C, d = 1, 2\ntype I interface{ M() }\n",
		"internal/r/r.go": "package r\nfunc F() {}\n",
	})
	added := addedNames(released.public, current.public)
	want := []string{"m/p.New", "m/p.New.G", "m/p.New.N", "m/q.C", "m/q.I", "m/q.I.M"}
	if !slices.Equal(added, want) {
		t.Fatalf("additions = %q, want %q", added, want)
	}
	problems := compareAdditions(added, append([]string{"m/p.Gone"}, want[1:]...))
	if len(problems) != 2 || !strings.HasPrefix(problems[0], "m/p.New is new") || !strings.HasPrefix(problems[1], "m/p.Gone is not") {
		t.Errorf("problems = %q, want one for m/p.New and one for m/p.Gone", problems)
	}
}
