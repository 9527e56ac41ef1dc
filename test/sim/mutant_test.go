//go:build mutations

package sim_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"quorumta/internal/testenv"
)

// tries is the number of runs in which a bug must cause its violation once. The seed does not control
// interleavings: for example, an unsynced vote survives 1 time in 12 because another shard syncs in time.
const tries = 6

// Each planted bug causes the violation that it names, in tests that pass without it. Bugs that are found by
// the same tests and seed share one control run.
func TestMutations(t *testing.T) {
	overlay, dir := writeOverlay(t, plantAll(t)), t.TempDir()
	binaries, controls := map[string]string{}, map[string]func() error{}
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			pkg := filepath.Join(moduleRoot, cmp.Or(m.pkg, "test/sim"))
			if binaries[pkg] == "" {
				binary := filepath.Join(dir, fmt.Sprintf("%d.test", len(binaries)))
				build := exec.Command("go", "test", testenv.TagsFlag(), "-c", "-overlay", overlay, "-o", binary, ".")
				build.Dir = pkg
				if b, err := build.CombinedOutput(); err != nil {
					t.Fatalf("build the mutant: %v\n%s", err, b)
				}
				binaries[pkg] = binary
			}
			run := m.runner(binaries[pkg], pkg)
			key := fmt.Sprint(pkg, m.run, m.args)
			if controls[key] == nil {
				controls[key] = sync.OnceValue(run.checkControl)
			}
			control := controls[key]
			t.Parallel()
			if err := control(); err != nil {
				t.Fatal(err)
			}
			found, err := run.findViolation(m)
			if err != nil {
				t.Fatal(err)
			}
			t.Log(found)
		})
	}
}

// runner runs a mutation's tests once with the named bug enabled, or with none if bug is "".
type runner func(bug string) (out string, passed bool)

// runner returns the runner for a test binary of the package in dir.
func (m mutation) runner(binary, dir string) runner {
	return func(bug string) (string, bool) {
		cmd := exec.Command(binary, append([]string{"-test.run", m.run, "-test.v", "-test.timeout", "10m"}, m.args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), bugVariable+"="+bug)
		out, err := cmd.CombinedOutput()
		return string(out), err == nil
	}
}

// checkControl returns an error unless the tests run and pass without any bug. It does not retry.
func (run runner) checkControl() error {
	out, passed := run("")
	if !passed || !strings.Contains(out, "--- PASS") {
		return fmt.Errorf("the tests do not pass without the bug:\n%s", lastLines(out))
	}
	return nil
}

// findViolation returns the line that reports the mutation's violation in a failed run with its bug.
func (run runner) findViolation(m mutation) (string, error) {
	if m.violation == "" {
		return "", errors.New("the mutation names no violation")
	}
	line, err := regexp.Compile(`.*(?:` + m.violation + `).*`)
	if err != nil {
		return "", err
	}
	other := "every run passed"
	for try := 1; try <= tries; try++ {
		out, passed := run(m.name)
		if passed {
			continue
		}
		if found := line.FindString(out); found != "" {
			return fmt.Sprintf("found in run %d: %s", try, lastLines(found)), nil
		}
		other = "the last failure was:\n" + lastLines(out)
	}
	return "", fmt.Errorf("none of %d runs failed with %q; %s", tries, m.violation, other)
}

// Only the named violation counts as detection, and only if the control run passes.
func TestMutationsNeedTheirViolationAndAControl(t *testing.T) {
	const pass, lost, flaky = "--- PASS: TestX", "LOST: message 1\n--- FAIL: TestX", "timeout\n--- FAIL: TestX"
	for _, c := range []struct {
		name, control, mutant string
		found                 bool
	}{
		{"the violation", pass, lost, true},
		{"no failure", pass, pass, false},
		{"another failure", pass, flaky, false},
		{"the violation's text in a passing run", pass, "LOST: 0\n" + pass, false},
		{"the violation without the bug too", lost, lost, false},
		{"a control that is skipped", "--- SKIP: TestX", lost, false},
	} {
		run := runner(func(bug string) (string, bool) {
			out := c.mutant
			if bug == "" {
				out = c.control
			}
			return out, !strings.Contains(out, "--- FAIL")
		})
		_, err := run.findViolation(mutation{name: "bug", violation: "LOST: "})
		if err = errors.Join(err, run.checkControl()); (err == nil) != c.found {
			t.Errorf("%s: error = %v, want found = %t", c.name, err, c.found)
		}
	}
}

// writeOverlay writes the files and returns the path of the JSON file for -overlay.
func writeOverlay(t *testing.T, files map[string]string) string {
	t.Helper()
	root, err := filepath.Abs(moduleRoot)
	if err != nil {
		t.Fatal(err)
	}
	dir, replaced := t.TempDir(), map[string]string{}
	for name, text := range files {
		edited := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(edited, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		replaced[filepath.Join(root, name)] = edited
	}
	b, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// lastLines returns the end of a test's output, where the violations are.
func lastLines(out string) string {
	const lines, width = 8, 300
	all := strings.Split(strings.TrimSpace(out), "\n")
	all = all[max(0, len(all)-lines):]
	for i, line := range all {
		all[i] = line[:min(len(line), width)]
	}
	return strings.Join(all, "\n")
}
