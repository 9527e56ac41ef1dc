// Command rename changes the module's path in go.mod and in all import declarations.
//
// Other strings that begin with the old path stay, because Kubernetes labels and telemetry scopes are among them.
// Run it in the module's root:
//
//	go run ./deploy/rename git.corp.example/mail/quorumta
package main

import (
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
)

// main changes the path of the module in the current directory to its argument.
func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run ./deploy/rename MODULE-PATH")
		os.Exit(2)
	}
	if err := rename(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "rename:", err)
		os.Exit(1)
	}
}

// rename renames the module in the working directory. It writes nothing until all files have been parsed.
func rename(newPath string) error {
	if err := module.CheckPath(newPath); err != nil {
		return err
	}
	text, err := os.ReadFile("go.mod")
	if err != nil {
		return fmt.Errorf("%w; run this command in the module's root", err)
	}
	mod, err := modfile.Parse("go.mod", text, nil)
	if err != nil {
		return err
	}
	if err := mod.AddModuleStmt(newPath); err != nil {
		return err
	}
	changed, err := rewriteSources(modfile.ModulePath(text), newPath)
	if err != nil {
		return err
	}
	changed["go.mod"] = modfile.Format(mod.Syntax)
	for name, content := range changed {
		if err := os.WriteFile(name, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// rewriteSources returns the new content of each Go file that imports the module, whatever its build tags.
func rewriteSources(oldPath, newPath string) (map[string][]byte, error) {
	changed := map[string][]byte{}
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")) {
			return filepath.SkipDir
		}
		if d.IsDir() || filepath.Ext(name) != ".go" {
			return nil
		}
		content, err := rewriteImports(name, oldPath, newPath)
		if err != nil {
			return fmt.Errorf("rewrite %s: %w", name, err)
		}
		if content != nil {
			changed[name] = content
		}
		return nil
	})
	return changed, err
}

// rewriteImports returns the new content of a file, or nil if it does not import the module.
func rewriteImports(name, oldPath, newPath string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, text, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	found := false
	for _, spec := range slices.Backward(file.Imports) { // so that the remaining offsets stay valid
		path, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		if rest, ok := strings.CutPrefix(path, oldPath+"/"); ok {
			start := fset.Position(spec.Path.Pos()).Offset
			text = slices.Replace(text, start, start+len(spec.Path.Value), []byte(strconv.Quote(newPath+"/"+rest))...)
			found = true
		}
	}
	if !found {
		return nil, nil
	}
	return format.Source(text) // the new path may sort differently
}
