package compat

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"

	"quorumta/internal/test/testenv"
)

// firstAPIFormat is the format version of the first release whose Go API must remain.
const firstAPIFormat = 9

// The packages outside internal directories are compatible with every release, according to apidiff. They
// export nothing new unless it is listed, and do not use their own deprecated names.
func TestGoAPIIsCompatible(t *testing.T) {
	testenv.SkipIfShort(t, "type-checks every release")
	var released []goAPI
	for _, release := range testenv.Releases {
		if release.Format < firstAPIFormat {
			break
		}
		released = append(released, loadModule(t, testenv.Checkout(t, release.Commit)).public)
	}
	current := loadModule(t, root)
	for i, old := range released {
		for _, change := range brokenPromises(old, released[0], current.public) {
			t.Errorf("since %s: %s", testenv.Releases[i].Commit, change)
		}
	}
	added := addedNames(released[0], current.public)
	for _, problem := range compareAdditions(added, readBaseline(t, additionsFile, added)) {
		t.Error(problem)
	}
	for _, use := range current.deprecatedUses(t) {
		t.Errorf("%s is deprecated: use its replacement", use)
	}
}

// goAPI holds the importable packages of a module by their stablePath.
type goAPI map[string]*types.Package

// brokenPromises returns the incompatible changes from the old release to the current code. Where the newest
// release declares a name differently from the old one, no code can match both, and the newest decides. That
// never excuses a removal. The constant for the newest format version is meant to grow.
func brokenPromises(old, newest, current goAPI) []string {
	superseded := incompatibleChanges(old, newest)
	return slices.DeleteFunc(incompatibleChanges(old, current), func(change string) bool {
		return (slices.Contains(superseded, change) && !strings.HasSuffix(change, " removed")) ||
			isRespelled(change, superseded, newest, current) ||
			strings.HasPrefix(change, "quorumta/queue/event: Newest: value changed")
	})
}

// isRespelled reports whether change is one of the superseded type changes, printed with another name for the
// same type. That requires its whole package to be compatible with the newest release.
func isRespelled(change string, superseded []string, newest, current goAPI) bool {
	name, _, ok := strings.Cut(change, ": changed from ")
	sameName := func(other string) bool { return strings.HasPrefix(other, name+": changed from ") }
	if !ok || !slices.ContainsFunc(superseded, sameName) {
		return false
	}
	path, _, _ := strings.Cut(name, ": ")
	return len(incompatibleChanges(goAPI{path: newest[path]}, current)) == 0
}

// The comparison reports removed and changed names, but neither additions nor changes to internal packages.
func TestIncompatibleGoAPIIsDetected(t *testing.T) {
	const released = "package p\ntype T struct{ F int }\nfunc (T) M() {}\nfunc New(int) T { return T{} }\n"
	load := func(files map[string]string) goAPI { return exampleModule(t, files).public }
	old := load(map[string]string{"p/p.go": released, "internal/p/p.go": released})
	for _, c := range []struct{ file, text, want string }{
		{"p/p.go", released + "func Added() {}\n", ""},
		{"p/p.go", strings.Replace(released, "func New", "func create", 1), "m/p: New: removed"},
		{"p/p.go", strings.Replace(released, "M()", "m()", 1), "m/p: T.M: removed"},
		{"p/p.go", strings.Replace(released, "F int", "", 1), "m/p: T.F: removed"},
		{"p/p.go", strings.Replace(released, "(int)", "(bool)", 1), "m/p: New: changed from func(int) T to func(bool) T"},
		{"moved/p.go", released, "m/p: package removed"},
	} {
		if got := strings.Join(brokenPromises(old, old, load(map[string]string{c.file: c.text})), "\n"); got != c.want {
			t.Errorf("changes = %q, want %q for %s:\n%s", got, c.want, c.file, c.text)
		}
	}
	newest := load(map[string]string{"p/p.go": "package p\ntype T struct{ F bool }\nfunc (T) M() {}\n"})
	if got, want := brokenPromises(old, newest, newest), []string{"m/p: New: removed"}; !slices.Equal(got, want) {
		t.Errorf("changes that a later release made = %q, want only %q", got, want)
	}
}

// incompatibleChanges describes the changes that can break a program written for the old packages.
func incompatibleChanges(old, current goAPI) (changes []string) {
	for _, path := range slices.Sorted(maps.Keys(old)) {
		if current[path] == nil {
			changes = append(changes, path+": package removed")
			continue
		}
		for _, c := range apidiff.Changes(old[path], current[path]).Changes {
			if !c.Compatible {
				changes = append(changes, path+": "+c.Message)
			}
		}
	}
	return changes
}

// listedPackage is a package as printed by go list.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	TestGoFiles           []string
	XTestGoFiles          []string
	ImportMap             map[string]string
	DepOnly               bool
}

// stablePath returns the package's import path under the module's original name, so that a published module can be
// compared with earlier releases.
func (p listedPackage) stablePath() string {
	if dir, ok := strings.CutPrefix(p.ImportPath, testenv.Module()+"/"); ok {
		return "quorumta/" + dir
	}
	return p.ImportPath
}

// module holds the type-checked declarations of a Go module, except for its commands.
type module struct {
	fset    *token.FileSet
	own     []listedPackage
	checked map[string]*types.Package // by import path, including dependencies
	public  goAPI
}

// exampleModule loads a module named m that consists of the given files.
func exampleModule(t *testing.T, files map[string]string) module {
	t.Helper()
	dir := t.TempDir()
	files["go.mod"] = "module m\n"
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return loadModule(t, dir)
}

// loadModule loads the module in dir.
// It type-checks only declarations, which takes seconds, whereas compiling a release takes minutes.
func loadModule(t *testing.T, dir string) module {
	t.Helper()
	var stderr bytes.Buffer
	list := exec.CommandContext(t.Context(), "go", "list", "-pgo=off", "-deps", "-json=ImportPath,Name,Dir,GoFiles,TestGoFiles,XTestGoFiles,ImportMap,DepOnly", "./...")
	list.Dir, list.Env, list.Stderr = dir, append(os.Environ(), "CGO_ENABLED=0"), &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	fset := token.NewFileSet()
	checked, public := map[string]*types.Package{"unsafe": types.Unsafe}, goAPI{}
	var own []listedPackage
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // dependencies come first
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if p.Name == "main" || p.ImportPath == "unsafe" {
			continue
		}
		if checked[p.ImportPath], err = p.check(fset, checked); err != nil {
			t.Fatal(err)
		}
		if p.DepOnly {
			continue
		}
		own = append(own, p)
		if !slices.Contains(strings.Split(p.stablePath(), "/"), "internal") {
			public[p.stablePath()] = checked[p.ImportPath]
		}
	}
	if len(public) == 0 {
		t.Fatalf("found no public package in %s", dir)
	}
	return module{fset: fset, own: own, checked: checked, public: public}
}

// check type-checks the package's declarations against its already checked dependencies.
func (p listedPackage) check(fset *token.FileSet, checked map[string]*types.Package) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
				fn.Body.List = nil // the type information would keep it in memory
			}
		}
		files = append(files, f)
	}
	if i := slices.Index(p.GoFiles, deprecatedFile); i >= 0 {
		restoreTypeNames(files, files[i])
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer(func(path string) *types.Package {
		if vendored, ok := p.ImportMap[path]; ok {
			path = vendored
		}
		return checked[path]
	})}
	return config.Check(p.stablePath(), fset, files, nil)
}

// importer adapts a function to types.Importer.
type importer func(path string) *types.Package

func (f importer) Import(path string) (*types.Package, error) { return f(path), nil }
