package arch

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// CI must run the README's test command exactly as a new user types it.
func TestCIRunsTheReadmeCommand(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	script, err := os.ReadFile("../../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	command := bytes.TrimSpace(regexp.MustCompile(`(?m)^go test [^#\n]*`).Find(readme))
	if len(command) == 0 || !strings.Contains(string(script), "\nstep "+string(command)+"\n") {
		t.Errorf(".ci/run does not run the README's command %q", command)
	}
}

// After the short tests, CI runs only the tests that testenv has recorded as skipped, so it would miss a test
// that checks the flag itself. TestMain may check it, to skip preparations for such tests.
func TestOnlyTestenvSkipsLongTests(t *testing.T) {
	testMain := regexp.MustCompile(`(?ms)^func TestMain\(.*?^}`)
	short := regexp.MustCompile(`testing\.Short\(`)
	sources(t, func(name, text string) {
		if !strings.HasPrefix(name, "internal/testenv/") && short.MatchString(testMain.ReplaceAllString(text, "")) {
			t.Errorf("%s calls testing.Short; use testenv.SkipIfShort", name)
		}
	})
}

// run runs the command in the module's root and returns what it printed.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// A package that can reach Pebble's types compiles its own copy of their generic code, which takes a second.
// The type local in package cluster shows how they are hidden.
func TestPebbleIsCompiledOnce(t *testing.T) {
	for pkg, want := range map[string]bool{"cluster/store": true, "queue": false, "smtp": false, "delivery": false, "admin": false} {
		object, err := os.ReadFile(strings.TrimSpace(run(t, "go", "list", testenv.TagsFlag(), "-export", "-f", "{{.Export}}", "./"+pkg)))
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Contains(object, []byte("github.com/cockroachdb/swiss.(*Map[")); got != want {
			t.Errorf("%s has Pebble's generic code: %t, want %t", pkg, got, want)
		}
	}
}
