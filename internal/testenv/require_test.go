package testenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// outcome is a testing.TB that records Skip and Fatal instead of ending the real test.
type outcome struct {
	testing.TB
	skipped, failed string
}

func (o *outcome) Skip(args ...any)  { o.skipped, _ = args[0].(string); panic(o) }
func (o *outcome) Fatal(args ...any) { o.failed, _ = args[0].(string); panic(o) }

func outcomeOf(t *testing.T, f func(testing.TB)) (o *outcome) {
	t.Helper()
	o = &outcome{TB: t}
	defer func() {
		if r := recover(); r != nil && r != any(o) {
			panic(r)
		}
	}()
	f(o)
	return o
}

// A missing program or user, or a program without its modules, skips the test or fails it in CI.
func TestMissingPrerequisiteSkipsOrFailsInCI(t *testing.T) {
	SkipIfShort(t, "runs sh")
	for name, f := range map[string]func(testing.TB){
		"no program": func(t testing.TB) { RequireProgram(t, "some-package", "no-such-program") },
		"no module":  func(t testing.TB) { RequireProgram(t, "some-package", "sh", "-c", "exit 1") },
		"no user":    func(t testing.TB) { RequireUser(t, "some-package", "no-such-user") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("CI", "")
			if o := outcomeOf(t, f); !strings.Contains(o.skipped, "some-package") {
				t.Errorf("skip message = %q, want it to name the package", o.skipped)
			}
			t.Setenv("CI", "true")
			if o := outcomeOf(t, f); !strings.Contains(o.failed, "some-package") {
				t.Errorf("failure message = %q, want it to name the package", o.failed)
			}
		})
	}
}

func TestInstalledProgramIsFound(t *testing.T) {
	SkipIfShort(t, "runs sh")
	o := outcomeOf(t, func(t testing.TB) {
		if path := RequireProgram(t, "dash", "sh", "-c", "exit 0"); !strings.HasSuffix(path, "/sh") {
			t.Errorf("Program() = %q, want the path of sh", path)
		}
	})
	if o.skipped+o.failed != "" {
		t.Errorf("Program() skipped with %q or failed with %q, want neither", o.skipped, o.failed)
	}
}

func TestDependentTestsAreListed(t *testing.T) {
	SkipIfShort(t, "runs sh")
	list := filepath.Join(t.TempDir(), "needs")
	t.Setenv("NEED_LIST", list)
	t.Run("part", func(t *testing.T) { RequireProgram(t, "dash", "sh") })
	RequireUser(t, "base-passwd", "root")
	if got, err := os.ReadFile(list); err != nil || string(got) != strings.Repeat(t.Name()+"\n", 2) {
		t.Errorf("NEED_LIST file = %q, %v; want the test's name twice", got, err)
	}
}
