package models

import (
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

var large = flag.Bool("large", false, "check the models with larger bounds")

// model is a Promela file with its bounds, which are macro definitions.
type model struct {
	file         string
	small, large []string
	// bugs maps the macro of each planted bug to the assertion that it must violate within the small bounds.
	bugs map[string]string
}

var models = []model{{
	file:  "compaction.pml",
	small: []string{"ENTRIES=3", "TERMS=2"},
	large: []string{"ENTRIES=4", "TERMS=3"},
	bugs: map[string]string{
		"BUG_FORGET_PREVIOUS_TERM":   "available",
		"BUG_WITNESS_COMPACTS_EARLY": "available",
		"BUG_WITNESS_SENDS_SNAPSHOT": "has_all_mail",
	},
}, {
	file:  "takeover.pml",
	small: []string{"TERMS=2", "ATTEMPTS=2", "CRASHES=1"},
	large: []string{"TERMS=3", "ATTEMPTS=2", "CRASHES=1"},
	bugs: map[string]string{
		"BUG_IGNORE_PROMISES":      "one_leader",
		"BUG_SKIP_LEASE_CHECK":     "duplicates_in_doubt",
		"BUG_ASK_BEFORE_EXCLUSIVE": "duplicates_in_doubt",
		"BUG_SILENCE_MEANS_UNSENT": "duplicates_in_doubt",

		"BUG_HELPER_SKIPS_PERMIT":      "duplicates_in_doubt",
		"BUG_LOST_HELPER_MEANS_UNSENT": "duplicates_in_doubt",
	},
}}

// incomplete matches the verifier's notices that it has not visited every state. It may still report no errors.
var incomplete = regexp.MustCompile(`Search not completed|max search depth too small|out of memory|-DMEMLIM bound`)

// No reachable state of a model violates an assertion.
func TestModelsHold(t *testing.T) {
	for _, m := range models {
		t.Run(m.file, func(t *testing.T) {
			t.Parallel()
			bounds := m.small
			if *large {
				bounds = m.large
			}
			out := verify(t, m.file, bounds)
			if !strings.Contains(out, "errors: 0\n") || incomplete.MatchString(out) {
				t.Fatalf("the search found a violation or is incomplete:\n%s", out)
			}
			t.Log(bounds, regexp.MustCompile(`\S+ states, stored`).FindString(out))
		})
	}
}

// Each planted bug violates the assertion that it names. TestModelsHold is the control.
func TestModelsFindPlantedBugs(t *testing.T) {
	for _, m := range models {
		for bug, assertion := range m.bugs {
			t.Run(bug, func(t *testing.T) {
				t.Parallel()
				if out := verify(t, m.file, append(slices.Clone(m.small), bug)); !strings.Contains(out, "assertion violated "+assertion+" ") {
					t.Errorf("the assertion %s was not violated:\n%s", assertion, out)
				}
			})
		}
	}
}

// verify generates, compiles and runs Spin's verifier for a model, and returns its report.
func verify(t *testing.T, file string, macros []string) string {
	t.Helper()
	testenv.SkipIfShort(t, "runs Spin")
	spin, cc := testenv.RequireProgram(t, "spin", "spin"), testenv.RequireProgram(t, "gcc", "gcc")
	source, err := filepath.Abs(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	var args []string
	for _, macro := range macros {
		args = append(args, "-D"+macro)
	}
	run(spin, append(args, "-a", source)...)
	optimize := "-O0" // small searches take less time than the optimizer
	if *large {
		optimize = "-O2"
	}
	run(cc, optimize, "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=3000", "-o", "pan", "pan.c")
	return run(filepath.Join(dir, "pan"), "-n", "-m1000000", "-w22")
}
