package node

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"quorumta/node/reload"
	"quorumta/node/rollout"
	"quorumta/policy/table"
)

// countAllocations returns the number of allocations in the whole process during f.
func countAllocations(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.Mallocs - before.Mallocs)
}

// measureChange returns the allocations of each step of a change to the configuration at path. The tables stay unchanged.
func measureChange(s *stage, n *node, path string) map[string]int64 {
	text, err := os.ReadFile(path)
	s.must(err)
	text = fmt.Appendf(text, "# edit at %d\n", len(text))
	s.must(os.WriteFile(path, text, 0o600))
	return map[string]int64{
		"check": countAllocations(func() {
			if found := n.checker.checkPushedFile(s.t.Context(), rollout.Candidate{Path: path}); found.Invalid {
				s.t.Fatal(found.Output)
			}
		}),
		"inventory": countAllocations(func() { n.checker.listPushedFiles(path) }),
		"hazards":   countAllocations(func() { n.pushes.validator.Hazards(nil, path) }),
		"preview": countAllocations(func() {
			running, other, _, err := n.previews.compileForReplay(text)
			s.must(err)
			running.Close()
			other.Close()
		}),
		"reload": countAllocations(func() { s.must(n.reloadNow(s.t.Context(), reload.TriggerForce, nil)) }),
	}
}

// Parsing a pattern takes many allocations, so they reveal a step that parses the table.
func TestChangeDoesNotParseUnchangedTable(t *testing.T) {
	onStage(t, func(s *stage) {
		t, n := s.t, s.nodes["n1"]
		path := n.startConfig.Path()
		text, err := os.ReadFile(path)
		s.must(err)
		text = regexp.MustCompile(`(?m)^ *managed_by: push.*\n`).ReplaceAll(text, nil) // so that reloads load the edits
		const next = "    - {name: shop,"
		edited := strings.Replace(string(text), next, "    - {name: blocked, verdict: 'lookups.access.find(sender)'}\n"+next, 1)
		s.must(os.WriteFile(path, []byte(edited+"lookups: [{name: access, file: access, form: patterns}]\n"), 0o600))
		file := filepath.Join(filepath.Dir(path), "access")
		measure := func(lines int) map[string]int64 {
			var patterns strings.Builder
			for i := range lines {
				fmt.Fprintf(&patterns, "/^spam%d-[a-z]+@junk\\.example$/ REJECT\n", i)
			}
			s.must(os.WriteFile(file, []byte(patterns.String()), 0o600))
			s.must(n.reloadNow(t.Context(), reload.TriggerForce, nil))
			measureChange(s, n, path) // the first change examines the table
			return measureChange(s, n, path)
		}
		small, large := measure(50), measure(2000)
		parse := countAllocations(func() {
			_, err := table.Open(file, table.Options{Form: table.Patterns})
			s.must(err)
		})
		for step := range large {
			t.Logf("%s: %d and %d allocations", step, small[step], large[step])
			if more := large[step] - small[step]; more > parse/2 {
				t.Errorf("%s needs %d more allocations with a large table, and parsing that takes %d", step, more, parse)
			}
		}
	})
}
