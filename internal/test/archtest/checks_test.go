package archtest

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestGofmt(t *testing.T) {
	out := run(t, "gofmt", "-l", ".")
	if out != "" {
		t.Errorf("gofmt would change:\n%s", out)
	}
}

func TestVet(t *testing.T) { run(t, "go", "vet", "-tags", allTags(t), "./...") }

func TestStaticcheck(t *testing.T) {
	if testing.Short() {
		t.Skip("staticcheck takes its time; run without -short")
	}
	// go tool ignores build flags in GOFLAGS, and would compile the standard library again.
	run(t, "go", "run", "honnef.co/go/tools/cmd/staticcheck", "-tags", allTags(t), "./...")
}

// allTags are the build tags of GOFLAGS, and that of the tests which plant bugs.
func allTags(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(run(t, "go", "list", "-f", "{{range context.BuildTags}}{{.}},{{end}}mutations", "./internal/test/archtest"))
}

// run runs the command in the module's root and returns what it printed.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "../../.."
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// TestPebbleIsCompiledOnce: a package that can reach Pebble's types has a copy of their generic code,
// which takes a second to compile. cluster's type local tells how they are hidden.
func TestPebbleIsCompiledOnce(t *testing.T) {
	for pkg, want := range map[string]bool{"cluster/store": true, "queue": false, "smtp": false, "delivery": false, "internal/admin": false} {
		object, err := os.ReadFile(strings.TrimSpace(run(t, "go", "list", "-export", "-f", "{{.Export}}", "./"+pkg)))
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Contains(object, []byte("github.com/cockroachdb/swiss.(*Map[")); got != want {
			t.Errorf("%s has Pebble's generic code: %t, want %t", pkg, got, want)
		}
	}
}
