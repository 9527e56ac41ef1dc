// Package compat has lists of what releases offered, and tests compare the program with them, so
// that nothing of it is lost or gets another meaning. Commands, configuration keys, routes and keys
// of the admin API, and names in traces and logs are those of 20a3c18e; objects in JSON, metrics,
// and what was stored, those of eccd228. What is new is no matter of theirs.
//
// A list is a text in testdata with one item a line, "name: meaning". The tests that
// compare also write the lists, from the code that they are compiled with:
//
//	git worktree add --detach /tmp/release 20a3c18e
//	cp -r cmd/quorumta/compat /tmp/release/cmd/quorumta/
//	cp -r internal/config/alias /tmp/release/internal/config/
//	cp cmd/quorumta/offered_test.go /tmp/release/cmd/quorumta/
//	cd /tmp/release && go build ./cmd/quorumta
//	COMPAT_WRITE=1 go test ./cmd/quorumta/compat ./cmd/quorumta -run Offered
//
// and what lies in testdata there afterwards is copied back. Metrics and what is stored
// are written by the release's program, as cmd/quorumta/stored_test.go tells. Lists are
// not edited by hand, but for everything.yaml, a configuration that has every key.
package compat

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Check compares what is offered with a list, and fails the test for each item that
// is missing or means something else. Items are written "name: meaning", or as a name
// alone.
func Check(t testing.TB, list string, offered []string) {
	t.Helper()
	for _, fault := range compare(listed(t, list, offered), offered) {
		t.Error(fault)
	}
}

// listed is what a list has. Where COMPAT_WRITE is set the list is written first.
func listed(t testing.TB, list string, offered []string) []string {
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

// conditions are words at the end of a meaning that may go: who has met them goes on
// doing so.
var conditions = []string{", required", ", may be absent"}

// compare tells what is not offered as it was.
func compare(was, is []string) (faults []string) {
	means := map[string]string{}
	for _, item := range is {
		name, meaning, _ := strings.Cut(item, ": ")
		means[name] = meaning
	}
	for _, item := range was {
		name, meaning, _ := strings.Cut(item, ": ")
		switch now, ok := means[name]; {
		case !ok:
			faults = append(faults, name+" was offered and is missing: keep it beside what takes its place")
		case !keeps(now, meaning):
			faults = append(faults, name+" was "+meaning+" and is "+now+": what it meant must go on working")
		}
	}
	return faults
}

// keeps reports whether what something means now is good for those who know what it meant.
func keeps(now, meaning string) bool {
	for _, condition := range conditions {
		if free, ok := strings.CutSuffix(meaning, condition); ok {
			return strings.HasPrefix(now, free)
		}
	}
	return now == meaning
}
