package main

import (
	"os"
	"testing"
)

const (
	original = `//go:build rare

package p

import (
	"lib.example/m/a"
	"m/a"
	alias "m/b" // see m/b
	"mime"
)

const label = "m/a"
`
	renamed = `//go:build rare

package p

import (
	"git.example/m/a"
	alias "git.example/m/b" // see m/b
	"lib.example/m/a"
	"mime"
)

const label = "m/a"
`
)

func TestRename(t *testing.T) {
	for name, c := range map[string]struct {
		path, otherFile string
		ok              bool
	}{
		"only imports change": {"git.example/m", "package p", true},
		"invalid path":        {"https://git.example/m", "package p", false},
		"invalid file":        {"git.example/m", "not Go", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			files := map[string]string{"go.mod": "module m\n", "p.go": original, "p.txt": original, "z.go": c.otherFile}
			for file, text := range files {
				if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if err := rename(c.path); (err == nil) != c.ok {
				t.Fatalf("rename = %v, want success: %t", err, c.ok)
			}
			if c.ok {
				files["go.mod"] = "module git.example/m\n"
				files["p.go"] = renamed
			}
			for file, want := range files {
				if got, err := os.ReadFile(file); err != nil || string(got) != want {
					t.Errorf("%s = %q, %v, want %q", file, got, err, want)
				}
			}
		})
	}
}
