//go:build mutations

package sim_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	moduleRoot = "../.."
	// bugVariable is the environment variable that names the one bug enabled in a mutant.
	bugVariable = "QUORUMTA_PLANTED_BUG"
)

// The text that each planted bug replaces occurs exactly once in its file.
func TestMutationsCanBePlanted(t *testing.T) { plantAll(t) }

// plantAll returns the modified files, by path, with all bugs planted at once, so that dependent packages
// compile only once. A function with a bug starts with
//
//	if plantedBug == "name" { return func() Results { the body with the bug }() }
//
// and continues with its original body.
func plantAll(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	// find returns the text of the edit's file, and where the edit begins.
	find := func(e edit) (string, int) {
		if files[e.file] == "" {
			b, err := os.ReadFile(filepath.Join(moduleRoot, e.file))
			if err != nil {
				t.Fatal(err)
			}
			files[e.file] = string(b)
		}
		text := files[e.file]
		if n := strings.Count(text, e.old); n != 1 {
			t.Fatalf("%s has this text %d times instead of once; plant the bug where its guard is now:\n%s", e.file, n, e.old)
		}
		return text, strings.Index(text, e.old)
	}
	for _, e := range preparations {
		text, _ := find(e)
		files[e.file] = strings.Replace(text, e.old, e.new, 1)
	}
	branches := map[string]map[int]string{} // by file, and by the offset of a function's body
	for _, m := range mutations {
		for _, e := range m.plant {
			text, at := find(e)
			body, call := faultyCall(t, e, text, at)
			if branches[e.file] == nil {
				branches[e.file] = map[int]string{}
			}
			condition := fmt.Sprintf("if plantedBug == %q", m.name)
			if strings.Contains(branches[e.file][body], condition) {
				t.Fatalf("%s: two edits of one function of %s; make them one", m.name, e.file)
			}
			branches[e.file][body] += condition + " { " + call + " };"
		}
	}
	for name, at := range branches {
		for _, body := range slices.Backward(slices.Sorted(maps.Keys(at))) {
			files[name] = files[name][:body] + at[body] + files[name][body:]
		}
		dir := filepath.Dir(name)
		files[dir+"/planted_bug.go"] = fmt.Sprintf("package %s\nimport \"os\"\nvar plantedBug = os.Getenv(%q)\n", filepath.Base(dir), bugVariable)
	}
	return files
}

// faultyCall finds the function that contains the edit at offset at. It returns the offset of its body, and
// statements that run the edited body and return.
func faultyCall(t *testing.T, e edit, text string, at int) (body int, call string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), e.file, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	offset := func(p token.Pos) int { return int(p - file.FileStart) }
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || at < offset(f.Pos()) || at >= offset(f.End()) {
			continue
		}
		begin, brace := offset(f.Pos()), offset(f.Body.Lbrace)
		edited, ok := strings.CutPrefix(strings.Replace(text[begin:offset(f.End())], e.old, e.new, 1), text[begin:brace])
		if !ok || at+len(e.old) > offset(f.End()) {
			break
		}
		if results := f.Type.Results; results != nil {
			return brace + 1, "return func() " + text[offset(results.Pos()):brace] + edited + "()"
		}
		return brace + 1, "func() " + edited + "(); return"
	}
	t.Fatalf("%s: this edit changes more than the body of one function; the rest belongs in preparations:\n%s", e.file, e.old)
	return 0, ""
}
