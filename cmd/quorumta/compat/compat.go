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
//	cp cmd/quorumta/compat/testdata/everything.yaml /tmp/release/cmd/quorumta/compat/testdata/
//	cd /tmp/release && go build ./cmd/quorumta
//	COMPAT_WRITE=1 go test ./cmd/quorumta/compat ./cmd/quorumta -run Offered
//
// Then copy the testdata files back. The baselines for metrics and stored data are written by the released
// binary; see internal/test/e2e/stored_test.go. Only everything.yaml, a configuration that sets every key, is
// edited by hand.
package compat

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Check compares offered with the baseline file named list, and fails the test for each item that is missing
// or has changed its meaning. An item is either "name: meaning" or just a name.
func Check(t testing.TB, list string, offered []string) {
	t.Helper()
	for _, problem := range compare(readBaseline(t, list, offered), offered) {
		t.Error(problem)
	}
}

// readBaseline returns the lines of the baseline file. If COMPAT_WRITE is set, it first overwrites the file
// with offered.
func readBaseline(t testing.TB, list string, offered []string) []string {
	t.Helper()
	if os.Getenv("COMPAT_WRITE") != "" {
		lines := slices.Compact(slices.Sorted(slices.Values(offered)))
		if err := os.WriteFile(list, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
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

// isCompatible reports whether an item's current meaning, now, still works for users who rely on its old
// meaning.
func isCompatible(now, meaning string) bool {
	for _, condition := range relaxableSuffixes {
		if free, ok := strings.CutSuffix(meaning, condition); ok {
			return strings.HasPrefix(now, free)
		}
	}
	return now == meaning
}
