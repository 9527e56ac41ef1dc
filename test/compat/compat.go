// Package compat checks that everything offered by earlier releases still exists and has the same meaning.
//
// The baseline for commands, configuration keys, admin API routes and keys, JSON objects, metrics, and names in
// traces and logs is the newest of testenv.Releases, which offers everything that its predecessors did. Stored data
// goes back to the oldest.
//
// Each baseline is a file in testdata with one "name: meaning" item per line. The tests that compare against
// these files can also generate them from the code that they are compiled with:
//
//	git worktree add --detach /tmp/release COMMIT
//	deploy/pin-raft /tmp/release
//	cp test/compat/testdata/everything.yaml /tmp/release/test/compat/testdata/
//	cd /tmp/release && go build ./cmd/quorumta
//	COMPAT_WRITE=1 go test ./test/compat ./cmd/quorumta -run Offered
//
// Then copy the testdata files back. The baselines for metrics and stored data are written by the released
// binary; see test/e2e/stored_test.go. Only everything.yaml, a configuration that sets every key, is
// edited by hand. An intended difference from the release is a Change in the test that compares the baseline.
package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Change is an intended difference from a baseline. Old is a line of the baseline, or "" for an addition that must
// be checked too. New is the line that replaces it, or "" if the item has been withdrawn.
type Change struct{ Old, New string }

// Check compares offered with the baseline file baselineName, and fails the test for each item that is missing
// or has changed its meaning. An item is either "name: meaning" or just a name.
func Check(t testing.TB, baselineName string, offered []string, changes ...Change) {
	t.Helper()
	for _, problem := range compare(readBaseline(t, baselineName, offered, changes...), offered) {
		t.Error(problem)
	}
}

// readBaseline returns the lines of the baseline file, with the changes applied. If COMPAT_WRITE is set, it first
// overwrites the file with offered.
func readBaseline(t testing.TB, baselineName string, offered []string, changes ...Change) []string {
	t.Helper()
	if os.Getenv("COMPAT_WRITE") != "" {
		lines := slices.Compact(slices.Sorted(slices.Values(offered)))
		if err := os.WriteFile(baselineName, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(baselineName)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := applyChanges(strings.Split(strings.TrimSpace(string(text)), "\n"), offered, changes)
	if err != nil {
		t.Fatalf("%s: %v", baselineName, err)
	}
	return lines
}

// applyChanges returns the baseline with the changes applied. It fails for a change that does not describe a
// difference between the baseline and offered, so that none outlives its reason.
func applyChanges(baseline, offered []string, changes []Change) ([]string, error) {
	lines := slices.Clone(baseline)
	for _, c := range changes {
		if (c.Old != "" && !slices.Contains(baseline, c.Old)) || slices.Contains(baseline, c.New) {
			return nil, fmt.Errorf("the change %q does not apply to the baseline: delete it", c)
		}
		if slices.Contains(offered, c.Old) {
			return nil, fmt.Errorf("%q is still offered: delete its change", c.Old)
		}
		lines = slices.DeleteFunc(lines, func(line string) bool { return line == c.Old })
		if c.New != "" {
			lines = append(lines, c.New)
		}
	}
	return lines, nil
}

// relaxableSuffixes are qualifiers at the end of a meaning that can be dropped without breaking existing
// users.
var relaxableSuffixes = []string{", required", ", may be absent"}

// compare returns an error message for each item of old that is missing from current or has an incompatible meaning
// there.
func compare(old, current []string) (problems []string) {
	meanings := map[string]string{}
	for _, item := range current {
		name, meaning, _ := strings.Cut(item, ": ")
		meanings[name] = meaning
	}
	for _, item := range old {
		name, meaning, _ := strings.Cut(item, ": ")
		switch now, ok := meanings[name]; {
		case !ok:
			problems = append(problems, name+" was offered and is missing: keep it beside what takes its place")
		case !isCompatible(now, meaning):
			problems = append(problems, name+" was "+meaning+" and is "+now+": what it meant must go on working")
		}
	}
	return problems
}

// isCompatible reports whether an item's current meaning still works for users who rely on its old meaning. A
// condition in relaxableSuffixes may be dropped or changed. Any other meaning must stay the same.
func isCompatible(current, oldMeaning string) bool {
	for _, condition := range relaxableSuffixes {
		if withoutCondition, ok := strings.CutSuffix(oldMeaning, condition); ok {
			return strings.HasPrefix(current, withoutCondition)
		}
	}
	return current == oldMeaning
}
