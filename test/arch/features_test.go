package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// In docs/internals/features.md, every named test exists, every implemented feature names a test, and every
// state has a standard form.
func TestFeaturesNameTests(t *testing.T) {
	tests := map[string]bool{}
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	err := filepath.WalkDir("../..", func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range declared.FindAllSubmatch(text, -1) {
			tests[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	table, err := os.ReadFile("../../docs/internals/features.md")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w*`)
	states := regexp.MustCompile(`^(done($|[:;] )|part: |–$)`)
	for n, line := range strings.Split(string(table), "\n") {
		names := named.FindAllString(line, -1)
		for _, name := range names {
			if !tests[name] {
				t.Errorf("docs/internals/features.md:%d: there is no test %s", n+1, name)
			}
		}
		cells := strings.Split(line, "|")
		if len(cells) < 5 || strings.HasPrefix(strings.TrimSpace(cells[2]), "---") || strings.TrimSpace(cells[2]) == "state" {
			continue
		}
		row, state := strings.TrimSpace(cells[1]), strings.TrimSpace(cells[2])
		if state != "–" && len(names) == 0 {
			t.Errorf("docs/internals/features.md:%d: %s has the state %q but names no test", n+1, row, state)
		}
		if !states.MatchString(state) {
			t.Errorf("docs/internals/features.md:%d: the state of %s is %q, neither done nor part: … nor –", n+1, row, state)
		}
	}
}
